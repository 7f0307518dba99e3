import Model
import Posix

extension ClusterState {
    /// The secret is stored before an upstream needs it, because `sticky` sets no cookie without one.
    package var lacksStickySecret: Bool { stickySecret == nil }
}

extension ClusterStateCommand {
    package static func newStickySecret(at time: WallTime) -> ClusterStateCommand {
        let parts: [String] = (0..<4).map { _ in String(UInt64.random(in: .min ... .max), radix: 36) }
        return .setStickySecret(parts.joined(separator: "-"), at: time)
    }
}
