import Posix

/// A PROXY protocol header, version 1 or 2, with which a proxy identifies the original client at the start of a
/// connection (https://www.haproxy.org/download/2.9/doc/proxy-protocol.txt).
public struct ProxyHeader: Equatable, Sendable {
    /// The size limit for a PROXY header, including its TLV extensions. Without extensions, version 1 needs at most 107
    /// bytes and version 2 at most 232.
    public static let maximumBytes = 4096

    public var byteCount: Int
    /// The original client, or nil if the proxy opened the connection for itself or does not know the client.
    public var client: SocketAddress?

    public init(byteCount: Int, client: SocketAddress?) {
        self.byteCount = byteCount
        self.client = client
    }
}

public enum ProxyHeaderParseResult: Equatable, Sendable {
    case complete(ProxyHeader)
    case incomplete
    case invalid(ProxyHeaderError)
}

/// The reason why a connection that must start with a PROXY header was rejected.
public enum ProxyHeaderError: Int, Hashable, Sendable, CaseIterable {
    /// The peer's address is not allowed to send PROXY headers.
    case untrustedSource
    /// The connection starts with something other than a PROXY header.
    case missing
    case malformed
    case tooLong
    /// The connection closed in the middle of the PROXY header.
    case aborted
    case timeout

    /// The label for this error in metrics and logs.
    public var name: String {
        switch self {
        case .untrustedSource: "untrusted_source"
        case .missing: "missing"
        case .malformed: "malformed"
        case .tooLong: "too_long"
        case .aborted: "aborted"
        case .timeout: "timeout"
        }
    }
}

/// A version of the PROXY protocol. The raw value is its name in configuration files.
public enum ProxyHeaderVersion: String, Hashable, Sendable, CaseIterable {
    /// The text format of the PROXY protocol.
    case v1
    /// The binary format of the PROXY protocol.
    case v2
}
