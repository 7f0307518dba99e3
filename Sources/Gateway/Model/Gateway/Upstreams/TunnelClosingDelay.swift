import Posix

/// How long the tunnels to a backend stay open once it is down, disabled or no longer selected.
package enum TunnelClosingDelay: Hashable, Sendable {
    case after(Nanoseconds)
    case never
}

extension Upstream {
    /// Whether WebSockets are closed like TCP connections. Releases never closed them, so they need a new setting.
    package var closesWebSockets: Bool { tunnelClosing != nil || algorithm == .failover }
}
