import Posix

/// The compiled form of a `RouteRewrite`. It rewrites the path and host of requests, and reverses the rewrite in
/// `Location` and `Set-Cookie`.
struct PathRewrite {
    /// The route's path prefix as clients see it. It is empty for `/`, as is `backendPrefix`.
    private let own: UnsafeRawBufferPointer
    private let replacement: UnsafeRawBufferPointer
    private let replacesPath: Bool
    /// The `Host` to send to the backend, or empty to keep the client's.
    private let host: UnsafeRawBufferPointer
    /// The `X-Forwarded-Prefix` line that tells the backend its public path prefix.
    private let prefixLine: UnsafeRawBufferPointer
    private let segments: Int

    init(_ rewrite: RouteRewrite, of path: String, in memory: MemoryArena) {
        let own = path == "/" ? "" : path
        self.own = memory.copy(own)
        replacesPath = rewrite.prefix != nil
        replacement = memory.copy(rewrite.prefix.map { $0 == "/" ? "" : $0 } ?? own)
        host = memory.copy(rewrite.host ?? "")
        prefixLine = replacesPath && !own.isEmpty ? memory.copy("X-Forwarded-Prefix: \(own)\r\n") : .empty
        segments = PathSegments.count(of: path)
    }

    /// Records the rewritten host and path in `edits`, for the head that is sent to the backend.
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


    /// Translates the backend's paths and host in `Location` and `Set-Cookie` back to those that clients use.
    func applyBack(
        to fields: borrowing FieldTable, count: Int, of source: UnsafeRawBufferPointer, _ facts: RequestVariables,
        _ backend: SocketAddress?, into output: inout HeadWriter
    ) {
        for index in 0..<count where fields[index].known != .dropped {
            let field = fields[index]
            let isLocation = field.name.count == 8 && source.equals(field.name, "location")
            guard isLocation || field.name.count == 10 && source.equals(field.name, "set-cookie") else { continue }
            let value = UnsafeRawBufferPointer(rebasing: source[field.value.range])
            // Skip a folded value (obs-fold), which the response head writer repairs.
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

    /// Whether `Location` contains the backend's IP address, so that rewriting it depends on which backend responded.
    static func namesBackend(
        _ backend: SocketAddress?, in fields: borrowing FieldTable, count: Int, of source: UnsafeRawBufferPointer
    ) -> Bool {
        for index in 0..<count where source.equals(fields[index].name, "location") {
            let value = UnsafeRawBufferPointer(rebasing: source[fields[index].value.range])
            if LocationURL(value)?.isHost(backend?.ip) == true { return true }
        }
        return false
    }

    /// Writes a `Location` value as the client should see it. A URL for an unrelated host is left unchanged.
    private func writeBack(
        location value: UnsafeRawBufferPointer, _ facts: RequestVariables, _ backend: SocketAddress?,
        _ output: inout HeadWriter
    ) {
        guard let place = LocationURL(value) else { return output.write(value) }
        if place.authority.isEmpty { return writeBack(path: place.path, &output) }
        let isAsked = place.isHost(host.isEmpty ? facts.authority : host)
        guard isAsked || place.isHost(backend?.ip) else { return output.write(value) }
        if isAsked, host.isEmpty {
            output.write(UnsafeRawBufferPointer(rebasing: value[..<place.authority.endIndex]))
        } else if place.isSecure, !facts.isSecure {
            // The backend redirects to HTTPS. Omit the port, because only the operator knows the public one.
            output.write("https://")
            output.write(facts.host)
        }
        writeBack(path: place.path, &output)
    }

    /// Translates a backend path, which may include a query, to the public path. A path that already has the public
    /// prefix is left alone, because applications that honor `X-Forwarded-Prefix` add it themselves. The result starts
    /// with exactly one slash, since two would name a host.
    private func writeBack(path: UnsafeRawBufferPointer, _ output: inout HeadWriter) {
        let isTranslated =
            replacesPath && (own.isEmpty || !path.begins(withSegments: own)) && path.begins(withSegments: replacement)
        let rest = isTranslated ? path[replacement.count...] : path[...]
        if isTranslated { output.write(own) }
        let slashes = rest.prefix { $0 == .slash }.count
        if slashes > 0 || !isTranslated || own.isEmpty { output.write(.slash) }
        output.write(UnsafeRawBufferPointer(rebasing: rest.dropFirst(slashes)))
    }

    /// Writes a `Set-Cookie` value with its `Path` translated. A `Domain` equal to the rewritten host is removed,
    /// because browsers would reject the cookie.
    private func writeBack(cookie value: UnsafeRawBufferPointer, _ output: inout HeadWriter) {
        var start = 0
        while start < value.count {
            let end = value[start...].firstIndex(of: .semicolon) ?? value.count
            writeBack(attribute: UnsafeRawBufferPointer(rebasing: value[start..<end]), isFirst: start == 0, &output)
            start = end + 1
        }
    }

    private func writeBack(attribute: UnsafeRawBufferPointer, isFirst: Bool, _ output: inout HeadWriter) {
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
