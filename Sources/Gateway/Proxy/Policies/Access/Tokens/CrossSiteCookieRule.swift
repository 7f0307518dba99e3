import HTTP
import Model

/// Keeps the pages of other sites from acting with a visitor's token cookie.
///
/// Browsers do that for the cookie of a sign-in, which is `SameSite=Lax`. The gateway does not set a token's cookie, so it
/// cannot rely on that attribute.
struct CrossSiteCookieRule {
    /// The route's CORS policy, if it lets some origins send credentials.
    private let cors: UnsafePointer<CompiledCORSPolicy>?

    init(_ policy: CORSPolicy?, in arena: MemoryArena) {
        cors = policy.flatMap { $0.credentials ? arena.copy(CompiledCORSPolicy($0, in: arena)) : nil }
    }

    /// Whether the request's cookie counts as a credential.
    @inline(__always)
    func admits(_ head: RequestHead, _ source: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable) -> Bool {
        let method: HTTPMethod = head.traits.method
        // A page can both read and write on a WebSocket, whatever its origin is.
        let onlyReads: Bool = (method == .get || method == .head || method == .options) && !head.traits.wantsUpgrade
        return onlyReads || isFromTrustedPage(head, source, fields)
    }

    @inline(never)
    private func isFromTrustedPage(
        _ head: RequestHead, _ source: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable
    ) -> Bool {
        let origin: UnsafeRawBufferPointer = source.bytes(in: CORSRequestFields.origin(head, of: source, fields))
        if !origin.isEmpty, cors?.pointee.allows(origin) == true { return true }
        for index in 0..<head.fieldCount where source.equalsIgnoringCase(fields[index].name, "sec-fetch-site") {
            return !source.equalsIgnoringCase(fields[index].value, "cross-site")
        }
        // Browsers omit Sec-Fetch-Site over plain HTTP, and some do for WebSockets. Other clients send no Origin either.
        if origin.isEmpty { return true }
        guard let url = LocationHeaderURL(origin) else { return false }
        let host: UnsafeRawBufferPointer = UnsafeRawBufferPointer(rebasing: LocationHeaderURL.hostName(url.authority))
        return Self.site(of: host).isEqualIgnoringCase(to: Self.site(of: source.bytes(in: head.host)))
    }

    /// Returns an IP address whole, and the last two labels of a name. Without the Public Suffix List, all names below a
    /// suffix such as `co.uk` count as one site.
    private static func site(of host: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer {
        guard let last = host.lastIndex(of: .period), let previous = host[..<last].lastIndex(of: .period),
            !host[(last + 1)...].allSatisfy({ 0x30...0x39 ~= $0 })
        else { return host }
        return UnsafeRawBufferPointer(rebasing: host[(previous + 1)...])
    }
}
