import Posix

/// An HTTP request that the gateway itself sends to a web server.
public struct HTTPClientRequest: Sendable {
    public typealias Field = (name: String, value: String)

    public var method: HTTPMethod
    public var url: HTTPURL
    /// Header fields in addition to Host, User-Agent, Connection and Content-Length, which are generated.
    public var fields: [Field]
    public var body: [UInt8]

    public init(_ method: HTTPMethod, _ url: HTTPURL, fields: [Field] = [], body: [UInt8] = []) {
        self.method = method
        self.url = url
        self.fields = fields
        self.body = body
    }

    var serialized: [UInt8] {
        Self.serialized(method, url.target, host: url.authority, fields: fields, body: body)
    }

    /// Serializes a complete HTTP/1.1 request with `Connection: close`.
    public static func serialized(
        _ method: HTTPMethod, _ target: String, host: String, userAgent: String = "gwnode", fields: [Field] = [],
        body: [UInt8] = []
    ) -> [UInt8] {
        var head = "\(method.token) \(target) HTTP/1.1\r\nHost: \(host)\r\n"
        head += "User-Agent: \(userAgent)\r\nConnection: close\r\n"
        for field in fields { head += "\(field.name): \(field.value)\r\n" }
        if method == .post || method == .put { head += "Content-Length: \(body.count)\r\n" }
        return Array((head + "\r\n").utf8) + body
    }
}

/// A complete response, with any status, to one of the gateway's own requests.
public struct HTTPClientResponse: Sendable {
    public var status: Int
    public var fields: [HTTPClientRequest.Field]
    public var body: [UInt8]

    public init(status: Int, fields: [HTTPClientRequest.Field] = [], body: [UInt8] = []) {
        self.status = status
        self.fields = fields
        self.body = body
    }

    /// Returns the first value of the header field with the given case-insensitive name.
    public subscript(name: String) -> String? { values(name).first }

    public func values(_ name: String) -> [String] {
        let lowercasedName = name.lowercased()
        return fields.filter { $0.name.lowercased() == lowercasedName }.map(\.value)
    }

    /// Returns the delay that `Retry-After` asks for, as a number of seconds or as a date.
    package func retryAfter(at now: WallTime, atMost limit: Nanoseconds) -> Nanoseconds? {
        func date(_ name: String) -> Int64? { self[name].flatMap { Array($0.utf8).withUnsafeBytes(HTTPDate.seconds) } }
        // A date is compared with the server's own clock if possible, because the two clocks may differ.
        let seconds =
            self["Retry-After"].flatMap { Int64($0) }
            ?? date("Retry-After").map { $0 - (date("Date") ?? now.secondsSince1970) }
        return seconds.map { .seconds(UInt64(min(max($0, 1), Int64(limit.seconds)))) }
    }
}
