import Control
import Node
import Posix
import Testing

@Suite struct UpgradeHandoffStateTests {
    private let address = SocketAddress(ip: IPAddress(v4: 0x7f00_0001), port: 80)

    /// Returns a state whose descriptors are all duplicates of `channel`.
    private func handoff(of channel: DescriptorChannel, listeners: Int) -> UpgradeHandoffState {
        func duplicates(_ count: Int) -> [Int32] { (0..<count).map { _ in FileDescriptor.duplicate(of: channel.raw) } }
        return UpgradeHandoffState(
            continuation: nil, hadQuorum: true, listeners: [address: duplicates(listeners)], sockets: duplicates(3),
            notices: duplicates(1)[0], guardState: nil)
    }

    @Test func sendsListenersInBatchesAndThenTheState() throws {
        let state = handoff(of: try DescriptorChannel.pair().near, listeners: DescriptorChannel.maxDescriptors + 1)
        var (messages, counts) = ([UpgradeMessage](), [Int]())
        let isSent = state.send(continuing: true) { message, descriptors in
            messages.append(message)
            counts.append(descriptors.count)
            return true
        }
        let resumeState = UpgradeResumeState(continuation: nil, hadQuorum: true, hasNoticeSocket: true, guardWatch: nil)
        #expect(isSent && messages == [.listeners(address), .listeners(address), .state(resumeState)])
        #expect(counts == [DescriptorChannel.maxDescriptors, 1, 4])
    }

    @Test func rollbackNeedsNoQuorum() throws {
        var last: UpgradeMessage?
        _ = handoff(of: try DescriptorChannel.pair().near, listeners: 1).send(continuing: false, isRollback: true) {
            message, _ in
            last = message
            return true
        }
        let expected = UpgradeResumeState(continuation: nil, hadQuorum: false, hasNoticeSocket: true, guardWatch: nil)
        #expect(last == .state(expected))
    }

    @Test func keepsItsDescriptorsAfterAFailedSendUntilItIsReleased() throws {
        func open() throws -> (UpgradeHandoffState?, DescriptorChannel) {
            let ends = try DescriptorChannel.pair()
            return (handoff(of: ends.near, listeners: 1), ends.far)
        }
        var (state, far) = try open()
        #expect(state?.send(continuing: false) { _, _ in false } == false)
        #expect(Poll.wait(for: far.raw, until: .zero).isEmpty)
        state = nil
        #expect(Poll.wait(for: far.raw, until: .now() + .seconds(60)).contains(.hangUp))
    }
}
