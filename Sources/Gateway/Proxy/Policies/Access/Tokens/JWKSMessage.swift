import Model
import Posix
import Raft

/// The outcome of a request for a JWT issuer's keys.
package enum JWKSFetchOutcome: UInt8, Hashable, Sendable {
    /// The JWKS fetch started after the keys were requested, so they are up to date.
    case latest = 1
    /// The JWKS fetch started before the keys were requested, so the issuer may have newer ones.
    case earlier = 2
    case failed = 3
    /// The JWT verification keys cannot be shared between nodes, so each node must fetch them from the issuer itself.
    case secret = 4
}

/// A message between nodes that lets the leader fetch an issuer's JWKS on behalf of the whole cluster.
package enum JWKSMessage: Equatable, Sendable {
    /// A follower requests that the leader fetch the JWKS at `url`.
    case request(url: String)
    /// The leader's response to a follower's JWKS request, with the last keys that it fetched successfully and the
    /// outcome of this fetch.
    case response(url: String, ReplicatedJWTIssuerKeys.Entry?, JWKSFetchOutcome)

    private static let version: UInt8 = 1

    package func encoded() -> [UInt8] {
        var writer = BinaryWriter()
        writer.write(PeerMessageKind.issuerKeys.rawValue)
        writer.write(Self.version)
        switch self {
        case .request(let url):
            writer.write(UInt8(1))
            writer.write(url)
        case .response(let url, let keys, let outcome):
            writer.write(UInt8(2))
            writer.write(url)
            writer.write(optional: keys)
            writer.write(outcome.rawValue)
        }
        return writer.bytes
    }

    package init(decoding bytes: [UInt8]) throws(BinaryDecodingError) {
        var reader = BinaryReader(bytes)
        try reader.expectVersion(PeerMessageKind.issuerKeys.rawValue)
        try reader.expectVersion(Self.version)
        let kind = try reader.read(UInt8.self)
        let url = try reader.readString("URL", limit: ReplicatedJWTIssuerKeys.Limit.urlBytes)
        switch kind {
        case 1: self = .request(url: url)
        case 2:
            let keys = try reader.readOptional(of: ReplicatedJWTIssuerKeys.Entry.self, "keys")
            guard let outcome = JWKSFetchOutcome(rawValue: try reader.read()) else {
                throw .invalid(label: "outcome", offset: reader.offset - 1)
            }
            self = .response(url: url, keys, outcome)
        case _: throw .invalid(label: "message kind", offset: 2)
        }
        try reader.finish()
    }
}
