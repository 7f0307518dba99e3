/// An HTTP request that the gateway itself sends to a web server.
package struct HTTPClientRequest: Sendable {
    package typealias Field = (name: String, value: String)

    package var method: HTTPMethod
    package var address: HTTPURL
    /// Header fields in addition to Host, User-Agent, Connection and Content-Length, which are generated.
    package var fields: [Field]
    package var body: [UInt8]

    package init(_ method: HTTPMethod, _ address: HTTPURL, fields: [Field] = [], body: [UInt8] = []) {
        self.method = method
        self.address = address
        self.fields = fields
        self.body = body
    }

    var message: [UInt8] {
        Self.message(method, address.target, host: address.authority, fields: fields, body: body)
    }

    /// Serializes a complete HTTP/1.1 request with `Connection: close`.
    package static func message(
        _ method: HTTPMethod, _ target: String, host: String, agent: String = "gwnode", fields: [Field] = [],
        body: [UInt8] = []
    ) -> [UInt8] {
        var head = "\(method.word) \(target) HTTP/1.1\r\nHost: \(host)\r\n"
        head += "User-Agent: \(agent)\r\nConnection: close\r\n"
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
    package subscript(name: String) -> String? { all(name).first }

    package func all(_ name: String) -> [String] {
        let wanted = name.lowercased()
        return fields.filter { $0.name.lowercased() == wanted }.map(\.value)
    }
}
