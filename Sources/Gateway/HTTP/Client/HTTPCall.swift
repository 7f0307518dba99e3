/// A request of the gateway's own to a server on the web.
package struct HTTPCall: Sendable {
    package typealias Field = (name: String, value: String)

    package var method: HTTPMethod
    package var address: WebAddress
    /// Beside Host, User-Agent, Connection and Content-Length.
    package var fields: [Field]
    package var body: [UInt8]

    package init(_ method: HTTPMethod, _ address: WebAddress, fields: [Field] = [], body: [UInt8] = []) {
        self.method = method
        self.address = address
        self.fields = fields
        self.body = body
    }

    /// As it goes to the server.
    var message: [UInt8] {
        Self.message(method, address.target, host: address.authority, fields: fields, body: body)
    }

    /// A whole request on a connection of its own.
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

/// What a server answered, whatever its status.
package struct HTTPAnswer: Sendable {
    package var status: Int
    package var fields: [HTTPCall.Field]
    package var body: [UInt8]

    package init(status: Int, fields: [HTTPCall.Field] = [], body: [UInt8] = []) {
        self.status = status
        self.fields = fields
        self.body = body
    }

    /// The first value of a field, by its name in any case.
    package subscript(name: String) -> String? { all(name).first }

    package func all(_ name: String) -> [String] {
        let wanted = name.lowercased()
        return fields.filter { $0.name.lowercased() == wanted }.map(\.value)
    }
}
