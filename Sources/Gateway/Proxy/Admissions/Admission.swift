import Posix

/// The facts by which a request or TCP connection was admitted. They refer to no routing table, so later rules can be
/// applied to them, also in another process.
package struct Admission: Equatable, Sendable {
    package enum Credential: Equatable, Sendable {
        case anonymous
        case key(consumer: String, PresentedKey)
        /// `hashID` identifies the stored hash that the password matched.
        case password(consumer: String, hashID: UInt64)
        /// A JWT, or the response of a forward-auth server.
        case asserted(Identity, Token?)
        case session(Identity, signOutSerial: Int64, sealerID: UInt64)
    }

    package struct Identity: Equatable, Sendable {
        /// `PROVIDER/NAME` or `PROVIDER`.
        var name: String
        /// Nil if there were too many to pass on.
        var groups: [String]?

        var provider: String { String(decoding: name.utf8.prefix { $0 != UInt8(ascii: "/") }, as: UTF8.self) }
    }

    package struct Token: Equatable, Sendable {
        var text: [UInt8]
        var verification: TokenVerification
    }

    /// The facts of a client's TLS connection.
    struct Handshake: Equatable, Sendable {
        /// The bytes of the `ClientIdentity`.
        var certificate: [UInt8]
        var serverName: [UInt8]?
        /// The host of the request, which may differ from `serverName`. It is empty for TCP.
        var host: [UInt8]
    }

    /// The hash of the listener's name.
    var listener: UInt64
    var client: IPAddress
    /// The hash of the route's label, or nil on a listener that forwards TCP.
    var route: UInt64?
    /// See `RoutePlan.areaHash`.
    var area: UInt64?
    /// A request head with only the method, path and host. It is empty if these do not suffice to find the route.
    var head: [UInt8] = []
    var credential: Credential = .anonymous
    var handshake: Handshake?
}

/// Identifies an API key and where the client put it, without revealing it.
package struct PresentedKey: Equatable, Sendable {
    /// The value of `field` for `apikey`, `X-API-Key` and `Authorization`.
    static let conventionalField: UInt64 = 0

    var digestPrefix: UInt64
    /// The hash of the lowercase name of a provider's header.
    var field: UInt64
}

package struct TokenVerification: Equatable, Sendable {
    var time: WallTime
    /// See `JWTIssuer.epoch`.
    var epoch: UInt64
}
