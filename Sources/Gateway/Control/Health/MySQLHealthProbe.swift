import Model

/// Logs in to MySQL or MariaDB without a password. Only a login resets the server's count for `max_connect_errors`.
package struct MySQLHealthProbe: HealthProbeExchange {
    private enum Marker {
        static let ok: UInt8 = 0x00
        static let moreData: UInt8 = 0x01
        static let greeting: UInt8 = 0x0a
        static let authSwitch: UInt8 = 0xfe
        static let error: UInt8 = 0xff
    }

    private static let headerBytes = 4
    private static let maxPacketBytes = 4096
    private static let maxPackets = 8
    private static let tooManyConnections = 1040
    private static let fastAuthSuccess: [UInt8] = [Marker.moreData, 3]
    private static let quit: UInt8 = 0x01
    /// These are CLIENT_LONG_PASSWORD, CLIENT_PROTOCOL_41, CLIENT_SECURE_CONNECTION and CLIENT_PLUGIN_AUTH.
    private static let capabilities: [UInt8] = [0x01, 0x82, 0x08, 0x00]
    /// This is CLIENT_SSL, in the second byte of the capabilities.
    private static let tlsCapability: UInt8 = 0x08
    private static let utf8Collation: UInt8 = 33

    private let user: String
    private let usesTLS: Bool
    package private(set) var awaitsTLS = false
    private var resultOfLogin = HealthProbeResult.loggedIn
    private var input: [UInt8] = []
    private var output: [UInt8] = []
    private var packets = 0

    /// A plain login does not wait for the greeting, so that a check which times out is no broken handshake.
    package init(user: String, usesTLS: Bool = false) {
        self.user = user
        self.usesTLS = usesTLS
        if !usesTLS { logIn(overTLS: false) }
    }

    package mutating func didStartTLS() {
        awaitsTLS = false
        logIn(overTLS: true)
    }

    package mutating func takeOutput() -> [UInt8] {
        defer { output = [] }
        return output
    }

    package mutating func receive(_ bytes: [UInt8]) -> HealthProbeResult? {
        input += bytes
        while input.count >= Self.headerBytes {
            let length = Int(input[0]) | Int(input[1]) << 8 | Int(input[2]) << 16
            guard 1...Self.maxPacketBytes ~= length, packets < Self.maxPackets else { return .unexpectedReply(nil) }
            let end = Self.headerBytes + length
            guard input.count >= end else { return nil }
            let (sequence, payload) = (input[3], Array(input[Self.headerBytes..<end]))
            input.removeFirst(end)
            packets += 1
            if let result = handle(payload, replyingAs: sequence &+ 1) { return result }
            // Plain text that follows the greeting must not pass for a reply over TLS.
            if awaitsTLS, !input.isEmpty { return .unexpectedReply(nil) }
        }
        return nil
    }

    private mutating func handle(_ payload: [UInt8], replyingAs sequence: UInt8) -> HealthProbeResult? {
        switch (payload[0], isFirst: packets == 1) {
        case (Marker.error, _): return result(ofError: payload)
        case (Marker.greeting, true): if usesTLS { requestTLS(after: payload) }
        case (Marker.authSwitch, false): send([], sequence)
        case (Marker.moreData, false):
            if payload != Self.fastAuthSuccess { return .unexpectedReply("a password is needed") }
        case (Marker.ok, false):
            send([Self.quit], 0)
            return resultOfLogin
        default: return .unexpectedReply(nil)
        }
        return nil
    }

    /// The check logs in even to a server without TLS, which would otherwise block this node.
    private mutating func requestTLS(after greeting: [UInt8]) {
        // The version's terminator, the connection ID, the first part of the nonce and a filler take 14 bytes.
        let offered = greeting.drop { $0 != 0 }.dropFirst(14)
        awaitsTLS = (offered.dropFirst().first ?? 0) & Self.tlsCapability != 0
        if awaitsTLS { return send(Self.loginHeader(overTLS: true), 1) }
        resultOfLogin = .unexpectedReply("the server offers no TLS")
        logIn(overTLS: false)
    }

    private mutating func logIn(overTLS: Bool) {
        // The second zero is the length of the password's hash.
        let credentials = Array("\(user)\0\0mysql_native_password\0".utf8)
        send(Self.loginHeader(overTLS: overTLS) + credentials, overTLS ? 2 : 1)
    }

    private static func loginHeader(overTLS: Bool) -> [UInt8] {
        var header: [UInt8] = capabilities + [0, 0, 0, 1, utf8Collation]
        if overTLS { header[1] |= tlsCapability }
        return header + [UInt8](repeating: 0, count: 23)
    }

    private mutating func send(_ payload: [UInt8], _ sequence: UInt8) {
        output += [UInt8(payload.count & 0xff), UInt8(payload.count >> 8), 0, sequence]
        output += payload
    }

    private func result(ofError payload: [UInt8]) -> HealthProbeResult {
        guard payload.count >= 3 else { return .unexpectedReply(nil) }
        // A server that is full serves the connections that it has, and those must not be closed.
        if Int(payload[1]) | Int(payload[2]) << 8 == Self.tooManyConnections { return .expectedReply }
        let hasSQLState = payload.dropFirst(3).first == UInt8(ascii: "#")
        return .unexpectedReply(HealthProbeResult.firstLine(of: payload.dropFirst(hasSQLState ? 9 : 3)))
    }
}
