import HTTP
import Model
import Posix

/// The compiled form of a `RouteRewrite`. It rewrites the path and host of requests, and reverses the rewrite in
/// `Location` and `Set-Cookie`.
struct PathRewrite {
    /// The route's path prefix as clients see it. It is empty for `/`, as is `backendPrefix`.
    private let publicPrefix: UnsafeRawBufferPointer
    private let backendPrefix: UnsafeRawBufferPointer
    private let replacesPath: Bool
    /// The `Host` to send to the backend, or empty to keep the client's.
    private let host: UnsafeRawBufferPointer
    /// The `X-Forwarded-Prefix` line that tells the backend its public path prefix.
    private let prefixLine: UnsafeRawBufferPointer
    private let segmentCount: Int

    init(_ rewrite: RouteRewrite, of path: String, in arena: MemoryArena) {
        let publicPrefix = path == "/" ? "" : path
        self.publicPrefix = arena.copy(publicPrefix)
        replacesPath = rewrite.prefix != nil
        backendPrefix = arena.copy(rewrite.prefix.map { $0 == "/" ? "" : $0 } ?? publicPrefix)
        host = arena.copy(rewrite.host ?? "")
        prefixLine =
            replacesPath && !publicPrefix.isEmpty ? arena.copy("X-Forwarded-Prefix: \(publicPrefix)\r\n") : .empty
        segmentCount = RawPathPrefixLocator.count(of: path)
    }

    /// Records the rewritten host and path in `edits`, for the head that is sent to the backend.
    func apply(
        _ head: RequestHead, of source: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable,
        to edits: inout RequestHeadEdits
    ) {
        edits.lines.add(prefixLine)
        if !host.isEmpty {
            edits.host = host
            for index in 0..<head.fieldCount where fields[index].known == .host { fields.drop(index) }
        }
        guard replacesPath, !head.isAsterisk else { return }
        let path = UnsafeRawBufferPointer(rebasing: source[head.path.range])
        let rest = head.path.start + RawPathPrefixLocator.restOffset(of: path, after: segmentCount)
        edits.pathSuffix = HeadByteRange(from: rest, to: head.path.end)
        edits.pathPrefix = backendPrefix.isEmpty && rest == head.path.end ? PathRewrite.slash : backendPrefix
    }

    private static var slash: UnsafeRawBufferPointer {
        let text: StaticString = "/"
        return UnsafeRawBufferPointer(start: text.utf8Start, count: 1)
    }

    /// Translates the backend's paths and host in `Location` and `Set-Cookie` back to those that clients use.
    func rewriteResponseFields(
        to fields: borrowing HeaderFieldTable, count: Int, of source: UnsafeRawBufferPointer,
        _ variables: RequestVariables,
        _ backend: SocketAddress?, into output: inout HeadWriter
    ) {
        for index in 0..<count where fields[index].known != .dropped {
            let field = fields[index]
            let isLocation = field.name.count == 8 && source.equalsIgnoringCase(field.name, "location")
            guard isLocation || field.name.count == 10 && source.equalsIgnoringCase(field.name, "set-cookie") else {
                continue
            }
            let value = UnsafeRawBufferPointer(rebasing: source[field.value.range])
            // Do not rewrite a header value that is folded over several lines (obs-fold). `ResponseHeadWriter` unfolds
            // it later.
            if value.contains(.lineFeed) { continue }
            if isLocation {
                output.write("Location: ")
                writeReversed(location: value, variables, backend, &output)
            } else {
                output.write("Set-Cookie: ")
                writeReversed(cookie: value, &output)
            }
            output.write("\r\n")
            fields.drop(index)
        }
    }

    /// Whether `Location` contains the backend's IP address, so that rewriting it depends on which backend responded.
    static func locationNamesBackend(
        _ backend: SocketAddress?, in fields: borrowing HeaderFieldTable, count: Int, of source: UnsafeRawBufferPointer
    ) -> Bool {
        for index in 0..<count where source.equalsIgnoringCase(fields[index].name, "location") {
            let value = UnsafeRawBufferPointer(rebasing: source[fields[index].value.range])
            if LocationHeaderURL(value)?.hasHost(backend?.ip) == true { return true }
        }
        return false
    }

    /// Writes a `Location` value as the client should see it. A URL for an unrelated host is left unchanged.
    private func writeReversed(
        location value: UnsafeRawBufferPointer, _ variables: RequestVariables, _ backend: SocketAddress?,
        _ output: inout HeadWriter
    ) {
        guard let url = LocationHeaderURL(value) else { return output.write(value) }
        if url.authority.isEmpty { return writeReversed(path: url.path, &output) }
        let isRequestedHost = url.hasHost(host.isEmpty ? variables.authority : host)
        guard isRequestedHost || url.hasHost(backend?.ip) else { return output.write(value) }
        if isRequestedHost, host.isEmpty {
            output.write(UnsafeRawBufferPointer(rebasing: value[..<url.authority.endIndex]))
        } else if url.isSecure, !variables.isSecure {
            // The backend redirects to HTTPS. Omit the port, because only the operator knows the public one.
            output.write("https://")
            output.write(variables.host)
        }
        writeReversed(path: url.path, &output)
    }

    /// Translates a backend path, which may include a query, to the public path. A path that already has the public
    /// prefix is left alone, because applications that honor `X-Forwarded-Prefix` add it themselves. The result starts
    /// with exactly one slash, since two would name a host.
    private func writeReversed(path: UnsafeRawBufferPointer, _ output: inout HeadWriter) {
        let isTranslated =
            replacesPath && (publicPrefix.isEmpty || !path.starts(withSegments: publicPrefix))
            && path.starts(withSegments: backendPrefix)
        let rest = isTranslated ? path[backendPrefix.count...] : path[...]
        if isTranslated { output.write(publicPrefix) }
        let slashes = rest.prefix { $0 == .slash }.count
        if slashes > 0 || !isTranslated || publicPrefix.isEmpty { output.write(.slash) }
        output.write(UnsafeRawBufferPointer(rebasing: rest.dropFirst(slashes)))
    }

    /// Writes a `Set-Cookie` value with its `Path` translated. A `Domain` equal to the rewritten host is removed,
    /// because browsers would reject the cookie.
    private func writeReversed(cookie value: UnsafeRawBufferPointer, _ output: inout HeadWriter) {
        var start = 0
        while start < value.count {
            let end = value[start...].firstIndex(of: .semicolon) ?? value.count
            writeReversed(attribute: UnsafeRawBufferPointer(rebasing: value[start..<end]), isFirst: start == 0, &output)
            start = end + 1
        }
    }

    private func writeReversed(attribute: UnsafeRawBufferPointer, isFirst: Bool, _ output: inout HeadWriter) {
        let text = UnsafeRawBufferPointer(rebasing: attribute.drop { $0.isWhitespace })
        let nameEnd = text.firstIndex(of: UInt8(ascii: "=")) ?? text.count
        let value = UnsafeRawBufferPointer(rebasing: text[min(nameEnd + 1, text.count)...])
        let name = HeadByteRange(from: 0, to: nameEnd)
        if !isFirst, text.equalsIgnoringCase(name, "domain"), !host.isEmpty {
            let domain = value.first == .period ? UnsafeRawBufferPointer(rebasing: value.dropFirst()) : value
            if domain.count == host.count, host.equalsIgnoringCase(0..<host.count, domain) { return }
        }
        if !isFirst { output.write(.semicolon) }
        guard !isFirst, text.equalsIgnoringCase(name, "path"), value.first == .slash else {
            return output.write(attribute)
        }
        output.write(" Path=")
        let isRootPath = replacesPath && backendPrefix.isEmpty && !publicPrefix.isEmpty && value.count == 1
        if isRootPath { output.write(publicPrefix) } else { writeReversed(path: value, &output) }
    }
}
