/// An HTTP request that the gateway itself sends to a web server.
package struct HTTPClientRequest: Sendable {
    package typealias Field = (name: String, value: String)

    package var method: HTTPMethod
    package var url: HTTPURL
    /// Header fields in addition to Host, User-Agent, Connection and Content-Length, which are generated.
    package var fields: [Field]
    package var body: [UInt8]

    package init(_ method: HTTPMethod, _ url: HTTPURL, fields: [Field] = [], body: [UInt8] = []) {
        self.method = method
        self.url = url
        self.fields = fields
        self.body = body
    }

    var serialized: [UInt8] {
        Self.serialized(method, url.target, host: url.authority, fields: fields, body: body)
    }

    /// Serializes a complete HTTP/1.1 request with `Connection: close`.
    package static func serialized(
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
package struct HTTPClientResponse: Sendable {
    package var status: Int
    package var fields: [HTTPClientRequest.Field]
    package var body: [UInt8]

    package init(status: Int, fields: [HTTPClientRequest.Field] = [], body: [UInt8] = []) {
        self.status = status
        self.fields = fields
        self.body = body
    }

    /// Returns the first value of the header field with the given case-insensitive name.
    package subscript(name: String) -> String? { values(name).first }

    package func values(_ name: String) -> [String] {
        let lowercasedName = name.lowercased()
        return fields.filter { $0.name.lowercased() == lowercasedName }.map(\.value)
    }
}
