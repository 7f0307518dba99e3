import HTTP
import Posix
import TLS

/// How the TXT records of dns-01 challenges are published, and when they count as published.
package struct DNSChallengeSettings: Equatable, Sendable {
    package enum Provider: Equatable, Sendable {
        /// Dynamic updates (RFC 2136) that are sent to the zone's primary name server.
        case update(server: HostPort, key: TSIGKey)
        /// The program that the node file names in `dnsHook`.
        case hook
    }

    package var provider: Provider
    /// The servers that must have a record before the CA is told, or nil for all authoritative servers of its zone.
    package var checkServers: [SocketAddress]?
    /// The pause between a successful check and telling the CA.
    package var wait: Nanoseconds
    /// The time after which a record that some server still lacks counts as a failure.
    package var timeout: Nanoseconds

    package init(
        _ provider: Provider, checkServers: [SocketAddress]? = nil, wait: Nanoseconds = .zero,
        timeout: Nanoseconds = Self.defaultTimeout
    ) {
        self.provider = provider
        self.checkServers = checkServers
        self.wait = wait
        self.timeout = timeout
    }

    package static let defaultTimeout = Nanoseconds.seconds(600)

    mutating func resolveSecrets(with resolver: inout SecretResolver) {
        guard case .update(let server, var key) = provider else { return }
        resolver.resolve(&key.secret)
        provider = .update(server: server, key: key)
    }
}

/// A key that is shared with a name server to sign messages (RFC 8945).
package struct TSIGKey: Equatable, Sendable {
    /// The raw value is the algorithm's name on the wire.
    package enum Algorithm: String, CaseIterable, Sendable {
        case sha256 = "hmac-sha256"
        case sha384 = "hmac-sha384"
        case sha512 = "hmac-sha512"
    }

    /// The key's name, in lowercase and without a trailing dot.
    package var name: String
    package var algorithm: Algorithm
    /// The secret in Base64, as name servers print it.
    package var secret: SecretText

    package init(name: String, algorithm: Algorithm = .sha256, secret: SecretText) {
        self.name = name
        self.algorithm = algorithm
        self.secret = secret
    }
}

/// One TXT value at one name. A wildcard and its apex need two values at the same name.
package struct DNSChallengeRecord: Hashable, Sendable {
    /// The record's name after following CNAME records, in lowercase and without a trailing dot.
    package var name: String
    package var value: String

    package init(name: String, value: String) {
        self.name = name
        self.value = value
    }

    /// Returns the TXT value that answers a challenge (RFC 8555 section 8.4).
    package static func value(forKeyAuthorization text: String) -> String {
        var hasher = SHA256Hasher()
        Array(text.utf8).withUnsafeBytes { hasher.update($0) }
        return Base64.url.encode(hasher.finish())
    }
}
