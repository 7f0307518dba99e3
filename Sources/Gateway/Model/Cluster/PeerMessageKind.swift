/// The first byte of a message that one node sends to another outside the Raft log.
///
/// A `ConnectionMigrationMessage` has no kind byte. It starts with its format version, which is lower than all of these values.
package enum PeerMessageKind: UInt8 {
    case vitals = 0xF0
    case rateLimits = 0xF1
    case encryptionKey = 0xF2
    case issuerKeys = 0xF3
    case memberRoster = 0xF4
    case changeConfirmation = 0xF5
    case changeProbe = 0xF6
    case requestQuery = 0xF8

    package init?(of message: [UInt8]) {
        guard let first = message.first else { return nil }
        self.init(rawValue: first)
    }
}
