import Admin
import Model
import Node
import Posix
import Raft
import State
import Synchronization
import TLS
import Testing

/// The values through which other threads hand work to the control thread.
@Suite struct SharedStateTests {
    @Test func viewWakesTheControlThreadOnlyForChangesThatNeedAction() throws {
        let node = try TestNode()
        let wakeups = Lock(0)
        let shared = SharedClusterStateView { wakeups.withLock { $0 += 1 } }
        func wakeupsAfterPublishing(stateHasChanged: Bool = false) -> Int {
            shared.publish(node.view, stateHasChanged: stateHasChanged)
            return wakeups.withLock { $0 }
        }
        #expect(wakeupsAfterPublishing() == 1)
        node.raft.commit = LogIndex(5)
        #expect(wakeupsAfterPublishing() == 1)
        node.raft.hasQuorum = false
        #expect(wakeupsAfterPublishing() == 2)
        node.peers[NodeID(2)] = NodeVitals(pid: 2)
        #expect(wakeupsAfterPublishing() == 3)
        #expect(wakeupsAfterPublishing(stateHasChanged: true) == 4)
    }

    @Test func waitForAnEncryptionKeyEndsWithTheKeyOrATimeout() {
        let (keyring, key) = (SharedEncryptionKeyring(), SealingKey.random())
        let results = Lock<[UInt64?]>([])
        let record: SharedEncryptionKeyring.Completion = { key in results.withLock { $0.append(key?.id) } }
        keyring.waitForKey(record)
        keyring.publish(EncryptionKeyring([key]), timeout: .seconds(3), at: .zero)
        #expect(results.withLock { $0 } == [])
        keyring.publish(EncryptionKeyring(), timeout: .seconds(3), at: .distantFuture)
        keyring.waitForKey(record)
        keyring.publish(EncryptionKeyring([key], currentID: key.id), timeout: .seconds(3), at: .zero)
        #expect(results.withLock { $0 } == [nil, key.id])
    }

    @Test func encryptionKeyInboxIsBoundedAndDropsGarbage() {
        let inbox = EncryptionKeyInbox()
        inbox.enqueue([0xff], from: NodeID(2))
        for id in UInt64(1)...100 { inbox.enqueue(EncryptionKeyMessage.request(id).encoded(), from: NodeID(3)) }
        #expect(inbox.take().map(\.1) == Array(repeating: NodeID(3), count: 64))
        #expect(inbox.take().isEmpty)
    }
}
