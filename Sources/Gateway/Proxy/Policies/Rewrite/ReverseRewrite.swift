import HTTP
import Model
import Posix

/// Translates the backend's URLs and cookie paths in a response back to those that clients use.
struct ReverseRewrite {
    /// The inputs for translating one response.
    struct Context {
        let variables: RequestVariables
        /// The backend that responded, or nil for a cached response.
        let backend: SocketAddress?
        let routes: CombinedRouteMatcher
    }

    /// The route's path as clients and as the backend see it, without trailing slashes.
    private struct Prefixes {
        var client: UnsafeRawBufferPointer
        /// Nil if paths are not translated.
        var backend: UnsafeRawBufferPointer?

        /// Whether the backend's `/` is only a part of the client's site.
        var narrowsRoot: Bool { backend?.isEmpty == true && !client.isEmpty }
    }

    private let publicPrefix: CompiledTemplate
    private let backendPrefix: CompiledTemplate?
    /// The `Host` that the backend receives, or empty if it is the client's.
    private let host: UnsafeRawBufferPointer
    private let locations: RouteRewrite.Locations
    private let translatesCookies: Bool
    private let cookies: RouteRewrite.Cookies

    private static let maxPrefixBytes = 1024

    init(_ rewrite: RouteRewrite, publicPrefix: Template, backendPrefix: Template?, in arena: MemoryArena) {
        self.publicPrefix = CompiledTemplate(publicPrefix, in: arena)
        self.backendPrefix = backendPrefix.map { CompiledTemplate($0, in: arena) }
        host = arena.copy(rewrite.host ?? "")
        locations = rewrite.locations ?? (rewrite.changesRequests ? .all : .off)
        translatesCookies = rewrite.cookies.areTranslated && rewrite.changesRequests
        cookies = rewrite.cookies
    }

    /// Drops each field that has a URL or a cookie, and writes its translation to `output`.
    func apply(
        to fields: borrowing HeaderFieldTable, count: Int, of source: UnsafeRawBufferPointer, _ context: Context,
        into output: inout HeadWriter
    ) {
        for index in 0..<count where fields[index].known == .unknown {
            let (name, value) = (
                fields[index].name, UnsafeRawBufferPointer(rebasing: source[fields[index].value.range])
            )
            let url = locations != .off ? Self.urlRange(in: fields[index], of: source) : nil
            let isCookie = source.equalsIgnoringCase(name, "set-cookie")
            let lacksSecure = isCookie && cookies.addsSecure && !Self.hasAttribute("secure", value)
            let lacksHTTPOnly = isCookie && cookies.addsHTTPOnly && !Self.hasAttribute("httponly", value)
            guard
                (url != nil || isCookie && translatesCookies) && !value.contains(.lineFeed) || lacksSecure
                    || lacksHTTPOnly
            else { continue }
            let isForScripts: Bool = isCookie && !cookies.addsHTTPOnly && !Self.hasAttribute("httponly", value)
            if isForScripts, !value.contains(.lineFeed) { writeNarrowedDeletion(of: value, context, &output) }
            output.write(name, of: source)
            output.write(": ")
            withPrefixes(context.variables) { prefixes in
                // A value that is folded over several lines (obs-fold) is only unfolded.
                guard !value.contains(.lineFeed) else {
                    for byte in value {
                        output.write(byte == .lineFeed || byte == .carriageReturn ? UInt8.space : byte)
                    }
                    return
                }
                guard let url else { return write(cookie: value, keepsRoot: isForScripts, prefixes, &output) }
                output.write(0..<url.lowerBound, of: value)
                write(url: UnsafeRawBufferPointer(rebasing: value[url]), prefixes, context, &output)
                output.write(url.upperBound..<value.count, of: value)
            }
            if lacksSecure { output.write("; Secure") }
            if lacksHTTPOnly { output.write("; HttpOnly") }
            output.write("\r\n")
            fields.drop(index)
        }
    }

    /// Whether a URL in the response has the backend's address or port, so that its translation depends on the backend.
    static func namesBackend(
        _ backend: SocketAddress?, in fields: borrowing HeaderFieldTable, count: Int, of source: UnsafeRawBufferPointer
    ) -> Bool {
        for index in 0..<count {
            let value = UnsafeRawBufferPointer(rebasing: source[fields[index].value.range])
            guard let range = urlRange(in: fields[index], of: source),
                let url = LocationHeaderURL(UnsafeRawBufferPointer(rebasing: value[range]))
            else { continue }
            if url.hasHost(backend?.ip) || url.port != nil && url.port == backend?.port { return true }
        }
        return false
    }

    /// Returns the range of the URL in the field's value, or nil if the field has none.
    private static func urlRange(in field: HeaderField, of source: UnsafeRawBufferPointer) -> Range<Int>? {
        let value = UnsafeRawBufferPointer(rebasing: source[field.value.range])
        if source.equalsIgnoringCase(field.name, "location")
            || source.equalsIgnoringCase(field.name, "content-location")
        {
            return value.indices
        }
        return source.equalsIgnoringCase(field.name, "refresh") ? urlRange(inRefresh: value) : nil
    }

    /// The URL follows the delay, and both `url=` and quotes are optional (HTML Standard, "shared declarative refresh
    /// steps").
    private static func urlRange(inRefresh value: UnsafeRawBufferPointer) -> Range<Int> {
        var url = value.drop { 0x30...0x39 ~= $0 || $0 == .period }
            .drop { $0.isWhitespace || $0 == .semicolon || $0 == UInt8(ascii: ",") }
        if let assigned = url.assignedValue(of: "url") { url = assigned }
        if let quote = url.first, quote == UInt8(ascii: "'") || quote == UInt8(ascii: "\"") {
            url = url.dropFirst().prefix { $0 != quote }
        }
        return url.startIndex..<url.endIndex
    }

    private func withPrefixes(_ variables: RequestVariables, _ body: (Prefixes) -> Void) {
        func withExpansion(of template: CompiledTemplate?, _ body: (UnsafeRawBufferPointer?) -> Void) {
            withUnsafeTemporaryAllocation(byteCount: Self.maxPrefixBytes, alignment: 1) { buffer in
                var output = HeadWriter(buffer)
                template?.write(variables, as: .pathSegment, to: &output)
                body(template == nil ? nil : output.bytes)
            }
        }
        withExpansion(of: publicPrefix) { client in
            withExpansion(of: client == nil ? nil : backendPrefix) {
                body(Prefixes(client: client ?? .empty, backend: $0))
            }
        }
    }

    // MARK: URLs

    /// Writes a URL as the client should see it. The URL of another service is left unchanged.
    private func write(
        url text: UnsafeRawBufferPointer, _ prefixes: Prefixes, _ context: Context, _ output: inout HeadWriter
    ) {
        guard let url = LocationHeaderURL(text) else { return output.write(text) }
        let variables = context.variables
        let isPublic: Bool = !url.authority.isEmpty && host.isEmpty && url.hasAuthority(of: variables)
        if locations == .backend, url.authority.isEmpty || isPublic { return output.write(text) }
        if url.authority.isEmpty { return write(path: url.path, prefixes, &output) }
        if isPublic {
            // Without a backend prefix, nothing marks a path as the backend's own, so another route may have it.
            let path = UnsafeRawBufferPointer(
                rebasing: url.path.prefix { $0 != .questionMark && $0 != UInt8(ascii: "#") })
            if prefixes.backend?.isEmpty != false, context.routes.hasSpecificRoute(host: variables.host, path: path) {
                return output.write(text)
            }
            output.write(0..<url.authority.endIndex, of: text)
        } else {
            guard isInternal(url, context) else { return output.write(text) }
            if url.isSecure, !variables.isSecure {
                // The backend redirects to HTTPS. The port is omitted, because only the operator knows the public one.
                output.write("https://")
                output.write(variables.host)
            }
        }
        write(path: url.path, prefixes, &output)
    }

    /// Whether the URL names the backend: by its address or by the `Host` that it received, and without another port.
    private func isInternal(_ url: LocationHeaderURL, _ context: Context) -> Bool {
        let sentHost = host.isEmpty ? context.variables.authority : host
        let hasBackendPort = url.port == nil || url.port == context.backend?.port
        if url.hasHost(sentHost), hasBackendPort || url.port == LocationHeaderURL.port(of: sentHost[...]) {
            return true
        }
        return hasBackendPort && url.hasHost(context.backend?.ip)
    }

    /// Translates a backend path, which may include a query, to the public path. The result starts with exactly one
    /// slash, since two would name a host. Browsers read a backslash as a slash, and ignore tabs.
    private func write(path: UnsafeRawBufferPointer, _ prefixes: Prefixes, _ output: inout HeadWriter) {
        var rest = path[...]
        var needsSlash = true
        // Applications that honor `X-Forwarded-Prefix` add the public prefix themselves. If a path has both prefixes,
        // the longer one says whose it is.
        if let backend = prefixes.backend, path.starts(withSegments: backend),
            backend.count >= prefixes.client.count || !path.starts(withSegments: prefixes.client)
        {
            output.write(prefixes.client)
            rest = path[backend.count...]
            needsSlash = prefixes.client.isEmpty || rest.first == .slash
        }
        if needsSlash { output.write(.slash) }
        output.write(UnsafeRawBufferPointer(rebasing: rest.drop { $0 == .slash || $0 == .backslash || $0 == 0x09 }))
    }

    // MARK: WebDAV

    /// Translates a request's `Destination` and `If` (RFC 4918 section 10) in the opposite direction, for the backend. A
    /// URL of another host or outside the route is left unchanged.
    ///
    /// - Parameter isSecure: Whether the backend sees an HTTPS request.
    func translateWebDAVFields(
        of parsed: ParsedRequest, _ fields: borrowing HeaderFieldTable, _ variables: RequestVariables, isSecure: Bool,
        into output: inout HeadWriter
    ) {
        guard locations == .all else { return }
        for index in 0..<parsed.head.fieldCount where fields[index].known == .unknown {
            let isCondition: Bool = parsed.bytes.equalsIgnoringCase(fields[index].name, "if")
            guard isCondition || parsed.bytes.equalsIgnoringCase(fields[index].name, "destination") else { continue }
            var rest: UnsafeRawBufferPointer = parsed.bytes.bytes(in: fields[index].value)
            output.write(isCondition ? "If: " : "Destination: ")
            while isCondition, let start = rest.firstIndex(of: UInt8(ascii: "<")),
                let end = rest[start...].firstIndex(of: UInt8(ascii: ">"))
            {
                output.write(0..<start + 1, of: rest)
                write(requestURL: UnsafeRawBufferPointer(rebasing: rest[start + 1..<end]), variables, isSecure, &output)
                rest = UnsafeRawBufferPointer(rebasing: rest[end...])
            }
            if isCondition { output.write(rest) } else { write(requestURL: rest, variables, isSecure, &output) }
            output.write("\r\n")
            fields.drop(index)
        }
    }

    private func write(
        requestURL text: UnsafeRawBufferPointer, _ variables: RequestVariables, _ isSecure: Bool,
        _ output: inout HeadWriter
    ) {
        let start: Int = output.end
        if let url = LocationHeaderURL(text), url.authority.isEmpty || url.hasAuthority(of: variables) {
            withPrefixes(variables) { prefixes in
                guard prefixes.backend == nil || url.path.starts(withSegments: prefixes.client) else { return }
                if !url.authority.isEmpty {
                    output.write(isSecure ? "https://" : "http://")
                    output.write(host.isEmpty ? variables.authority : host)
                }
                let pathStart = output.end
                output.write(prefixes.backend ?? .empty)
                output.write((prefixes.backend == nil ? 0 : prefixes.client.count)..<url.path.count, of: url.path)
                if output.end == pathStart { output.write(.slash) }
            }
        }
        if output.end == start { output.write(text) }
    }

    // MARK: Cookies

    /// Writes a `Set-Cookie` value with its `Path` translated. A `Domain` equal to the rewritten host is removed,
    /// because browsers would reject the cookie.
    ///
    /// - Parameter keepsRoot: Whether `Path=/` stays, so that a page outside the route can read its API's CSRF cookie.
    private func write(
        cookie value: UnsafeRawBufferPointer, keepsRoot: Bool, _ prefixes: Prefixes, _ output: inout HeadWriter
    ) {
        guard translates(cookie: value) else { return output.write(value) }
        var start = value.firstIndex(of: .semicolon) ?? value.count
        output.write(0..<start, of: value)
        while start < value.count {
            let end = value[(start + 1)...].firstIndex(of: .semicolon) ?? value.count
            let attribute: UnsafeRawBufferPointer = UnsafeRawBufferPointer(rebasing: value[start + 1..<end])
            write(attribute: attribute, keepsRoot: keepsRoot, prefixes, &output)
            start = end
        }
    }

    /// Browsers accept a `__Host-` cookie only with `Path=/` (RFC 6265bis section 4.1.3.2).
    private func translates(cookie: UnsafeRawBufferPointer) -> Bool {
        translatesCookies && !cookie.startsIgnoringCase(with: "__Host-")
    }

    /// Django and Express delete a session's cookie without repeating its `HttpOnly`. A deletion for `Path=/` therefore
    /// gets a second line for the route's prefix, or signing out would leave the session in the browser.
    private func writeNarrowedDeletion(
        of cookie: UnsafeRawBufferPointer, _ context: Context, _ output: inout HeadWriter
    ) {
        guard translates(cookie: cookie), Self.isDeletion(cookie),
            Self.attribute("path", of: cookie)?.equalsExactly("/") == true
        else { return }
        withPrefixes(context.variables) { prefixes in
            guard prefixes.narrowsRoot else { return }
            output.write("Set-Cookie: ")
            write(cookie: cookie, keepsRoot: false, prefixes, &output)
            output.write("\r\n")
        }
    }

    private static func isDeletion(_ cookie: UnsafeRawBufferPointer) -> Bool {
        if let age = attribute("max-age", of: cookie) {
            return age.equalsExactly("0") || age.first == UInt8(ascii: "-")
        }
        let value: Slice<UnsafeRawBufferPointer> = cookie.prefix { $0 != .semicolon }.drop { $0 != UInt8(ascii: "=") }
        return value.dropFirst().allSatisfy { $0 == .doubleQuote } && attribute("expires", of: cookie) != nil
    }

    private static func attribute(_ name: StaticString, of cookie: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer? {
        for pair in PairList(cookies: cookie).dropFirst() {
            if let value = pair[...].assignedValue(of: name) { return UnsafeRawBufferPointer(rebasing: value) }
        }
        return nil
    }

    private static func hasAttribute(_ name: StaticString, _ cookie: UnsafeRawBufferPointer) -> Bool {
        PairList(cookies: cookie).dropFirst().contains {
            $0.count == name.utf8CodeUnitCount && $0.startsIgnoringCase(with: name)
        }
    }

    private func write(
        attribute: UnsafeRawBufferPointer, keepsRoot: Bool, _ prefixes: Prefixes, _ output: inout HeadWriter
    ) {
        let text = attribute.drop { $0.isWhitespace }
        if !host.isEmpty, let value = text.assignedValue(of: "domain") {
            let domain = UnsafeRawBufferPointer(rebasing: value.drop { $0 == .period })
            if domain.isEqualIgnoringCase(to: UnsafeRawBufferPointer(rebasing: LocationHeaderURL.hostName(host[...]))) {
                return
            }
        }
        output.write(.semicolon)
        guard let value = text.assignedValue(of: "path"), value.first == .slash else { return output.write(attribute) }
        output.write(" Path=")
        let path = UnsafeRawBufferPointer(rebasing: value)
        guard path.count == 1, prefixes.narrowsRoot else { return write(path: path, prefixes, &output) }
        // A cookie for `/app/` would not be sent for `/app` itself.
        output.write(keepsRoot ? path : prefixes.client)
    }
}

extension Slice<UnsafeRawBufferPointer> {
    /// Returns the value of `name = value` without surrounding whitespace, or nil if the text has another form.
    fileprivate func assignedValue(of name: StaticString) -> Self? {
        guard UnsafeRawBufferPointer(rebasing: self).startsIgnoringCase(with: name) else { return nil }
        let assignment = dropFirst(name.utf8CodeUnitCount).drop { $0.isWhitespace }
        guard assignment.first == UInt8(ascii: "=") else { return nil }
        var value = assignment.dropFirst().drop { $0.isWhitespace }
        while value.last?.isWhitespace == true { value = value.dropLast() }
        return value
    }
}
