import Posix

/// A `ClientPolicy` as the workers see it: plain memory, owned by the `RoutingTable` that holds it.
struct ClientRules {
    let head: HeadLimits
    let responseHead: HeadLimits
    let bodyBytes: UInt64
    let connectionsPerAddress: Int
    let timeouts: ClientTimeouts
    /// A client that closes its side may still wait for its answer.
    let mayHalfClose: Bool
    let forwardedField: ForwardedField
    let trustedProxies: UnsafeBufferPointer<IPNetwork>

    init(_ policy: ClientPolicy) {
        head = policy.limits.head
        responseHead = policy.limits.responseHead
        bodyBytes = policy.limits.bodyBytes
        connectionsPerAddress = policy.limits.connectionsPerAddress ?? .max
        timeouts = policy.timeouts
        mayHalfClose = policy.halfClose == .allow
        forwardedField = policy.forwardedField
        trustedProxies = copied(policy.trustedProxies)
    }

    private init(trustingAllIn settings: ClientRules) {
        head = settings.head
        responseHead = settings.responseHead
        bodyBytes = settings.bodyBytes
        connectionsPerAddress = .max
        timeouts = settings.timeouts
        mayHalfClose = settings.mayHalfClose
        forwardedField = .xForwardedFor
        trustedProxies = Self.all
    }

    // They live as long as the process.
    private nonisolated(unsafe) static let all = copied([
        IPNetwork(IPAddress(v4: 0), prefixLength: 0)!, IPNetwork(IPAddress(high: 0, low: 0), prefixLength: 0)!,
    ])

    /// The same for other nodes, which are believed on whose behalf they ask.
    var forNodes: ClientRules { ClientRules(trustingAllIn: self) }

    func deallocate() { trustedProxies.deallocate() }

    /// The field in which `peer` is believed, nil when it is no trusted proxy.
    @inline(__always)
    func trustedField(of peer: IPAddress) -> ForwardedField? {
        if trustedProxies.isEmpty { return nil }
        return trustedProxies.contains { $0.contains(peer) } ? forwardedField : nil
    }
}
