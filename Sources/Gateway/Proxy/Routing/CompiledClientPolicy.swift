import HTTP
import Model
import Posix

/// The compiled form of a `ClientPolicy` that workers read. The `RoutingTable` that holds it owns its memory.
struct CompiledClientPolicy {
    let requestHeadLimits: HeadLimits
    let responseHeadLimits: HeadLimits
    let http2Limits: HTTP2Limits
    let maxBodyBytes: UInt64
    private(set) var maxConnectionsPerAddress: Int
    let timeouts: ClientTimeouts
    /// Whether a client that half-closes its connection still gets its response.
    let mayHalfClose: Bool
    private(set) var forwardedField: ClientAddressField
    private(set) var trustedProxies: UnsafeBufferPointer<IPNetwork>

    init(_ policy: ClientPolicy) {
        requestHeadLimits = policy.limits.head
        responseHeadLimits = policy.limits.responseHead
        http2Limits = policy.limits.http2
        maxBodyBytes = policy.limits.bodyBytes
        maxConnectionsPerAddress = policy.limits.connectionsPerAddress ?? .max
        timeouts = policy.timeouts
        mayHalfClose = policy.halfClose == .allow
        forwardedField = policy.forwardedField
        trustedProxies = allocateCopy(policy.trustedProxies)
    }

    // These networks match every address. They are never deallocated.
    private nonisolated(unsafe) static let allNetworks = allocateCopy([
        IPNetwork(IPAddress(v4: 0), prefixLength: 0)!, IPNetwork(IPAddress(high: 0, low: 0), prefixLength: 0)!,
    ])

    /// The client rules for connections from other nodes that fetch from this node's cache: they have no connection
    /// limit, and their `X-Forwarded-For` is trusted.
    var forPeers: CompiledClientPolicy {
        var policy = self
        policy.maxConnectionsPerAddress = .max
        (policy.forwardedField, policy.trustedProxies) = (.xForwardedFor, Self.allNetworks)
        return policy
    }

    func deallocate() { trustedProxies.deallocate() }

    /// Returns the header field, such as `X-Forwarded-For`, in which `peer` is trusted to state the client's address,
    /// or nil if `peer` is not a trusted proxy.
    @inline(__always)
    func trustedField(of peer: IPAddress) -> ClientAddressField? {
        if trustedProxies.isEmpty { return nil }
        return trustedProxies.contains { $0.contains(peer) } ? forwardedField : nil
    }
}
