import CLinux
import Glibc
import Posix

/// A gateway's knowledge of its guard, serialized for the new process of an upgrade, which adopts that guard.
package struct GuardSnapshot: Equatable, Sendable, BinaryCodable {
    /// The sequence number of the last command sent to the guard.
    package var sequence: UInt64
    package var state: GuardReport.State
    package var identity: GuardIdentity

    package init(sequence: UInt64, state: GuardReport.State, identity: GuardIdentity) {
        self.sequence = sequence
        self.state = state
        self.identity = identity
    }

    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        sequence = try reader.read()
        let report = try GuardReport(decoding: reader.readBytes("report", limit: GuardCommand.Limit.bytes))
        guard case .state(let state) = report else { throw .invalid(what: "report", offset: reader.offset) }
        self.state = state
        identity = try GuardIdentity(from: &reader)
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(sequence)
        writer.write(bytes: GuardReport.state(state).encoded())
        identity.write(to: &writer)
    }
}

extension GuardIdentity: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        self.init(
            pid: try reader.read(),
            version: try reader.readText("version of the guard", limit: GuardIdentity.versionBytes))
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(pid)
        writer.write(version)
    }
}

/// The snapshot and the descriptors with which the new process of an upgrade adopts the guard. The receiver owns the
/// descriptors.
package struct GuardHandoff: Sendable {
    package var watch: GuardSnapshot
    package var channel: Int32
    package var process: Int32
    package var claim: Int32

    /// The descriptors in the order in which they are passed with SCM_RIGHTS.
    package var descriptors: [Int32] { [channel, process, claim] }
    package static let descriptorCount = 3

    init(watch: GuardSnapshot, channel: Int32, process: Int32, claim: Int32) {
        self.watch = watch
        self.channel = channel
        self.process = process
        self.claim = claim
    }

    package init?(_ watch: GuardSnapshot, _ descriptors: ArraySlice<Int32>) {
        guard descriptors.count == Self.descriptorCount else { return nil }
        let all = Array(descriptors)
        self.init(watch: watch, channel: all[0], process: all[1], claim: all[2])
    }
}
