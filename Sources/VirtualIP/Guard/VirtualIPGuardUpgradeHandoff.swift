import CLinux
import Glibc
import Posix

/// The last known state of the guard process, which manages the virtual addresses. It is serialized for the new process
/// of an upgrade, which adopts the running guard.
package struct VirtualIPGuardUpgradeState: Equatable, Sendable, BinaryCodable {
    /// The sequence number of the last command that the gateway sent to its guard process.
    package var sequence: UInt64
    package var state: MessageFromVirtualIPGuard.State
    package var identity: GuardPIDAndVersion

    package init(sequence: UInt64, state: MessageFromVirtualIPGuard.State, identity: GuardPIDAndVersion) {
        self.sequence = sequence
        self.state = state
        self.identity = identity
    }

    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        sequence = try reader.read()
        let report = try MessageFromVirtualIPGuard(
            decoding: reader.readBytes("report", limit: MessageToVirtualIPGuard.Limit.maxBytes))
        guard case .state(let state) = report else { throw .invalid(label: "report", offset: reader.offset) }
        self.state = state
        identity = try GuardPIDAndVersion(from: &reader)
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(sequence)
        writer.write(bytes: MessageFromVirtualIPGuard.state(state).encoded())
        identity.write(to: &writer)
    }
}

/// The state and the descriptors with which the new process of an upgrade adopts the running guard process, so that the
/// virtual addresses stay in place. The receiver owns the descriptors.
package struct VirtualIPGuardUpgradeHandoff: Sendable {
    package var snapshot: VirtualIPGuardUpgradeState
    package var channelDescriptor: Int32
    package var pidfd: Int32
    package var lockDescriptor: Int32

    /// The descriptors in the order in which they are passed with SCM_RIGHTS.
    package var descriptors: [Int32] { [channelDescriptor, pidfd, lockDescriptor] }
    package static let descriptorCount = 3

    init(snapshot: VirtualIPGuardUpgradeState, channelDescriptor: Int32, pidfd: Int32, lockDescriptor: Int32) {
        self.snapshot = snapshot
        self.channelDescriptor = channelDescriptor
        self.pidfd = pidfd
        self.lockDescriptor = lockDescriptor
    }

    package init?(_ snapshot: VirtualIPGuardUpgradeState, _ descriptors: ArraySlice<Int32>) {
        guard descriptors.count == Self.descriptorCount else { return nil }
        let all = Array(descriptors)
        self.init(snapshot: snapshot, channelDescriptor: all[0], pidfd: all[1], lockDescriptor: all[2])
    }
}
