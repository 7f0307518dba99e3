import Posix

/// A `RouteRewrite` in plain memory: what backends are asked for in place of what clients ask for, and the way back.
struct PathRewrite {
    /// The route's path, which clients know, and what backends know in its place; both empty for `/`.
    private let own: UnsafeRawBufferPointer
    private let replacement: UnsafeRawBufferPointer
    private let replacesPath: Bool
    /// Empty: the one that was asked for.
    private let host: UnsafeRawBufferPointer
    /// Tells backends under which path clients know them.
    private let prefixLine: UnsafeRawBufferPointer
    private let segments: Int

    init(_ rewrite: RouteRewrite, of path: String, in memory: PlanMemory) {
        let own = path == "/" ? "" : path
        self.own = memory.copy(own)
        replacesPath = rewrite.prefix != nil
        replacement = memory.copy(rewrite.prefix.map { $0 == "/" ? "" : $0 } ?? own)
        host = memory.copy(rewrite.host ?? "")
        prefixLine = replacesPath && !own.isEmpty ? memory.copy("X-Forwarded-Prefix: \(own)\r\n") : .empty
        segments = PathSegments.count(of: path)
    }

    /// Says what the head for the backend has in place of what came.
    func apply(
        _ head: RequestHead, of source: UnsafeRawBufferPointer, _ fields: borrowing FieldTable,
        to edits: inout RequestEdits
    ) {
        edits.lines.add(prefixLine)
        if !host.isEmpty {
            edits.host = host
            for index in 0..<head.fieldCount where fields[index].known == .host { fields.drop(index) }
        }
        guard replacesPath, !head.isAsterisk else { return }
        let path = UnsafeRawBufferPointer(rebasing: source[head.path.range])
        let rest = head.path.start + PathSegments.rest(of: path, behind: segments)
        edits.rest = ByteSlice(from: rest, to: head.path.end)
        edits.prefix = replacement.isEmpty && rest == head.path.end ? PathRewrite.slash : replacement
    }

    private static var slash: UnsafeRawBufferPointer {
        let text: StaticString = "/"
        return UnsafeRawBufferPointer(start: text.utf8Start, count: 1)
    }

    // The way back.

    /// Writes the fields anew in which a backend speaks of its own paths and host, as far as clients know them otherwise.
    func applyBack(
        to fields: borrowing FieldTable, count: Int, of source: UnsafeRawBufferPointer, _ facts: RequestFacts,
        _ backend: SocketAddress?, into output: inout HeadOutput
    ) {
        for index in 0..<count where fields[index].known != .dropped {
            let field = fields[index]
            let isLocation = field.name.count == 8 && source.equals(field.name, "location")
            guard isLocation || field.name.count == 10 && source.equals(field.name, "set-cookie") else { continue }
            let value = UnsafeRawBufferPointer(rebasing: source[field.value.range])
            // One that is folded over lines is the writer's to mend.
            if value.contains(.lineFeed) { continue }
            if isLocation {
                output.write("Location: ")
                writeBack(location: value, facts, backend, &output)
            } else {
                output.write("Set-Cookie: ")
                writeBack(cookie: value, &output)
            }
            output.write("\r\n")
            fields.drop(index)
        }
    }

    /// Whether the way back depends on which backend has answered.
    static func namesBackend(
        _ backend: SocketAddress?, in fields: borrowing FieldTable, count: Int, of source: UnsafeRawBufferPointer
    ) -> Bool {
        for index in 0..<count where source.equals(fields[index].name, "location") {
            let value = UnsafeRawBufferPointer(rebasing: source[fields[index].value.range])
            if URLPlace(value)?.isHost(backend?.ip) == true { return true }
        }
        return false
    }

    /// An address of another host than the backend stays as it is.
    private func writeBack(
        location value: UnsafeRawBufferPointer, _ facts: RequestFacts, _ backend: SocketAddress?,
        _ output: inout HeadOutput
    ) {
        guard let place = URLPlace(value) else { return output.write(value) }
        if place.authority.isEmpty { return writeBack(path: place.path, &output) }
        let isAsked = place.isHost(host.isEmpty ? facts.authority : host)
        guard isAsked || place.isHost(backend?.ip) else { return output.write(value) }
        if isAsked, host.isEmpty {
            output.write(UnsafeRawBufferPointer(rebasing: value[..<place.authority.endIndex]))
        } else if place.isSecure, !facts.isSecure {
            // It wants to be asked by HTTPS, at a port that only the operator knows.
            output.write("https://")
            output.write(facts.host)
        }
        writeBack(path: place.path, &output)
    }

    /// `path` may have a query behind it. One that clients know already stays, as applications that heed X-Forwarded-Prefix
    /// write it. What comes out begins with one slash: two would name a host.
    private func writeBack(path: UnsafeRawBufferPointer, _ output: inout HeadOutput) {
        let isTranslated =
            replacesPath && (own.isEmpty || !path.begins(withSegments: own)) && path.begins(withSegments: replacement)
        let rest = isTranslated ? path[replacement.count...] : path[...]
        if isTranslated { output.write(own) }
        let slashes = rest.prefix { $0 == .slash }.count
        if slashes > 0 || !isTranslated || own.isEmpty { output.write(.slash) }
        output.write(UnsafeRawBufferPointer(rebasing: rest.dropFirst(slashes)))
    }

    /// The Path attribute is translated. A Domain that is the host which only the backend has is left out: browsers would
    /// refuse the cookie.
    private func writeBack(cookie value: UnsafeRawBufferPointer, _ output: inout HeadOutput) {
        var start = 0
        while start < value.count {
            let end = value[start...].firstIndex(of: .semicolon) ?? value.count
            writeBack(attribute: UnsafeRawBufferPointer(rebasing: value[start..<end]), isFirst: start == 0, &output)
            start = end + 1
        }
    }

    private func writeBack(attribute: UnsafeRawBufferPointer, isFirst: Bool, _ output: inout HeadOutput) {
        let text = UnsafeRawBufferPointer(rebasing: attribute.drop { $0.isWhitespace })
        let nameEnd = text.firstIndex(of: UInt8(ascii: "=")) ?? text.count
        let value = UnsafeRawBufferPointer(rebasing: text[min(nameEnd + 1, text.count)...])
        let name = ByteSlice(from: 0, to: nameEnd)
        if !isFirst, text.equals(name, "domain"), !host.isEmpty {
            let domain = value.first == .period ? UnsafeRawBufferPointer(rebasing: value.dropFirst()) : value
            if domain.count == host.count, host.equals(0..<host.count, domain) { return }
        }
        if !isFirst { output.write(.semicolon) }
        guard !isFirst, text.equals(name, "path"), value.first == .slash else { return output.write(attribute) }
        output.write(" Path=")
        let isAll = replacesPath && replacement.isEmpty && !own.isEmpty && value.count == 1
        if isAll { output.write(own) } else { writeBack(path: value, &output) }
    }
}
