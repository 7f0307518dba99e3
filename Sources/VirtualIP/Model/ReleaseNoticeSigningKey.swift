import Posix

/// The SipHash key with which a guard process signs its UDP messages to other nodes. Each gateway process has its own,
/// and sends it to the other nodes over the Raft connections.
package struct ReleaseNoticeSigningKey: Equatable, Sendable {
    package var first: UInt64
    package var second: UInt64

    package init(first: UInt64, second: UInt64) {
        self.first = first
        self.second = second
    }

    package func sign(_ message: [UInt8]) -> UInt64 { SipHash.hash(message, key: SipHash.Key(first, second)) }

    package static func random() -> ReleaseNoticeSigningKey {
        ReleaseNoticeSigningKey(first: .random(in: 0 ... .max), second: .random(in: 0 ... .max))
    }
}
