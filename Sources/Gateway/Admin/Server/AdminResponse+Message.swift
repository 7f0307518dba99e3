import HTTP
import Posix

extension AdminResponse {
    /// Serializes the response as HTTP/1.1, with header fields that forbid caching and content type sniffing.
    package func serialized(isPersistent: Bool, isForHead: Bool) -> [UInt8] {
        var head = "HTTP/1.1 \(status) \(Self.reasonPhrase(status))\r\n"
        if status != 304 { head += "Content-Type: \(contentType)\r\n" }
        if stream == nil, status != 304 { head += "Content-Length: \(body.count)\r\n" }
        head += "Cache-Control: no-store\r\n"
        head += "X-Content-Type-Options: nosniff\r\n"
        head += "Date: \(withUnsafeBytes(of: HTTPDate(.now())) { String(decoding: $0, as: UTF8.self) })\r\n"
        if let entityTag { head += "ETag: \(entityTag)\r\n" }
        if let contentSecurityPolicy { head += "Content-Security-Policy: \(contentSecurityPolicy)\r\n" }
        if let allow { head += "Allow: \(allow)\r\n" }
        if let challenge { head += "WWW-Authenticate: \(challenge)\r\n" }
        head += "Connection: \(isPersistent ? "keep-alive" : "close")\r\n\r\n"
        return Array(head.utf8) + (isForHead ? [] : body)
    }
}
