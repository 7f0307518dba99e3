import Model

/// Asks PostgreSQL to start a session. As for `pg_isready`, any reply passes except that the server is starting,
/// stopping or recovering.
package struct PostgreSQLHealthProbe: HealthProbeExchange {
    private static let headerBytes = 5
    private static let maxMessageBytes = 16 << 10
    private static let protocolVersion: [UInt8] = [0, 3, 0, 0]
    private static let terminate: [UInt8] = [UInt8(ascii: "X"), 0, 0, 0, 4]
    private static let cannotConnectNow = "57P03"

    private var input: [UInt8] = []
    private var output: [UInt8]
    private var isAuthenticated = false

    package init(user: String, database: String) {
        let parameters = Array("user\0\(user)\0database\0\(database)\0application_name\0gwnode-health\0\0".utf8)
        let length = parameters.count + 8
        output = [0, 0, UInt8(length >> 8), UInt8(length & 0xff)]
        output += Self.protocolVersion + parameters
    }

    package mutating func takeOutput() -> [UInt8] {
        defer { output = [] }
        return output
    }

    package mutating func receive(_ bytes: [UInt8]) -> HealthProbeResult? {
        input += bytes
        while input.count >= Self.headerBytes {
            let length = input[1..<Self.headerBytes].reduce(0) { $0 << 8 | Int($1) }
            guard 4...Self.maxMessageBytes ~= length else { return .unexpectedReply(nil) }
            guard input.count > length else { return nil }
            let (type, body) = (Unicode.Scalar(input[0]), Array(input[Self.headerBytes..<length + 1]))
            input.removeFirst(length + 1)
            if let result = handle(type, body) { return result }
        }
        return nil
    }

    private mutating func handle(_ type: Unicode.Scalar, _ body: [UInt8]) -> HealthProbeResult? {
        switch type {
        case "E": return result(ofError: body)
        case "R":
            // A client that leaves when it is asked for a password is not logged.
            guard body == [0, 0, 0, 0] else { return .expectedReply }
            isAuthenticated = true
            return nil
        case "Z" where isAuthenticated:
            output += Self.terminate
            return .loggedIn
        default: return isAuthenticated ? nil : .unexpectedReply(nil)
        }
    }

    private func result(ofError body: [UInt8]) -> HealthProbeResult {
        let fields = body.split(separator: 0)
        func field(_ name: Unicode.Scalar) -> String? {
            fields.first { $0.first == UInt8(ascii: name) }.map { HealthProbeResult.firstLine(of: $0.dropFirst()) }
        }
        return field("C") == Self.cannotConnectNow ? .unexpectedReply(field("M")) : .expectedReply
    }
}
