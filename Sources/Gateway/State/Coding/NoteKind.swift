/// The first byte of a note, which one node sends to another outside of the log.
///
/// A `MigrationNote` has none. It begins with its version, which is below all of these.
package enum NoteKind: UInt8 {
    case supplement = 0xF0
    case limits = 0xF1
    case encryptionKey = 0xF2
    case issuerKeys = 0xF3

    package init?(of note: [UInt8]) {
        guard let first = note.first else { return nil }
        self.init(rawValue: first)
    }
}
