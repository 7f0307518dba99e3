import Model
import Posix
import Raft
import State
import TLS
import Testing

extension ClusterState {
    static let testTime = WallTime(millisecondsSince1970: 7)

    /// Returns a state at feature level 3 that uses `key`.
    static func using(_ key: SealingKey) -> ClusterState {
        var state = ClusterState()
        _ = state.apply(.raiseLevel(.third, author: "a", at: testTime))
        state.change(.activateKey(key.id))
        return state
    }

    @discardableResult
    mutating func change(_ change: SecretChange.Change) -> StateCommandOutcome {
        apply(.changeSecrets(SecretChange(change, author: "a", at: Self.testTime)))
    }

    mutating func setSecret(_ name: String, _ value: String, _ key: SealingKey) throws {
        change(.setSecret(name, try key.seal(Array(value.utf8), for: StoredSecret.sealingContext(name))))
    }
}

@Suite struct SecretStateTests {
    private let old = SealingKey.random()
    private let new = SealingKey.random()

    private func stateWithEveryKindOfValue(secrets count: Int) throws -> ClusterState {
        var state = ClusterState.using(old)
        for number in 0..<count { try state.setSecret("s\(number)", "value \(number)", old) }
        let stored = try old.seal([1], for: StoredCertificate.sealingContext("shop"))
        state.change(.setCertificate("shop", chain: [9], key: stored))
        let account = ACMEAccount(url: "u", key: try old.seal([2], for: ACMEAccount.sealingContext("d")))
        let issued = try old.seal([3], for: IssuedACMECertificate.sealingContext("a.test"))
        let ordered = try old.seal([4], for: IssuedACMECertificate.sealingContext("b.test"))
        let changes: [ACMEStateChange.Change] = [
            .account(directory: "d", account),
            .issued(
                name: "a.test", .init(directory: "d", chain: [], key: issued, notBeforeSeconds: 0, notAfterSeconds: 1)),
            .order(ACMEOrderRecord(name: "b.test", directory: "d", url: "o", key: ordered)),
        ]
        for change in changes {
            _ = state.apply(.changeCertificates(ACMEStateChange(change, term: Term(1), at: ClusterState.testTime)))
        }
        return state
    }

    private func contents(of state: ClusterState, _ key: SealingKey) -> [String: [UInt8]?] {
        Dictionary(uniqueKeysWithValues: state.sealedValues.map { ($0.purpose, key.open($0.value, for: $0.purpose)) })
    }

    @Test func replacingTheKeySealsEveryValueAgainInBatches() throws {
        var state = try stateWithEveryKindOfValue(secrets: 150)
        let before = contents(of: state, old)
        #expect(before.count == 154 && !before.values.contains(nil))
        state.change(.introduceKey(new.id))
        state.change(.activateKey(new.id))
        var batches = 0
        while case let batch = try state.nextResealings(EncryptionKeyring([old, new], currentID: new.id)),
            !batch.isEmpty
        {
            let command = ClusterStateCommand.changeSecrets(SecretChange(.reseal(batch), author: "a", at: .now()))
            try #require(state.apply(try ClusterStateCommand(decoding: command.encoded())) == .applied)
            batches += 1
        }
        #expect(batches == 3 && state.usedEncryptionKeyIDs == [new.id])
        #expect(contents(of: state, new) == before)
        #expect(try ClusterState(decoding: state.encoded()) == state)
    }

    @Test func resealingDoesNotUndoAConcurrentChange() throws {
        var state = ClusterState.using(old)
        try state.setSecret("a", "first", old)
        state.change(.introduceKey(new.id))
        state.change(.activateKey(new.id))
        let keyring = EncryptionKeyring([old, new], currentID: new.id)
        let batch = try state.nextResealings(keyring)
        try state.setSecret("a", "second", old)
        #expect(state.change(.reseal(batch)) == .unchanged)
        state.change(.reseal(try state.nextResealings(keyring)))
        #expect(state.secrets.value(of: "a", EncryptionKeyring([new])) == "second")
        #expect(state.change(.activateKey(old.id)) == .unchanged, "a delayed proposal brings no key back")
    }

    @Test func oneSecretCannotStandInForAnother() throws {
        var state = ClusterState.using(old)
        try state.setSecret("a", "first", old)
        state.change(.setSecret("b", try #require(state.secrets.values["a"]).value))
        #expect(state.secrets.value(of: "b", EncryptionKeyring([old])) == nil)
        #expect(state.change(.removeSecret("c")) == .refused(.secret(.unknownSecret("c"))))
    }

    @Test func encodesCommandAsDocumented() {
        let change = SecretChange(
            .setSecret("n", SealedSecret(keyID: 2, bytes: [3])), author: "a", at: ClusterState.testTime)
        let fields: [[UInt8]] = [
            [5, 90, 1], [1, 0, 0, 0, 110], [2, 0, 0, 0, 0, 0, 0, 0], [1, 0, 0, 0, 3], [1, 0, 0, 0, 97],
            [7, 0, 0, 0, 0, 0, 0, 0],
        ]
        #expect(ClusterStateCommand.changeSecrets(change).encoded() == Array(fields.joined()))
    }

    @Test func whateverDamagedCommandDecodesLeavesAReadableSnapshot() throws {
        var state = try stateWithEveryKindOfValue(secrets: 1)
        let sealed = SealedSecret(keyID: 1, bytes: [2, 3])
        let changes: [SecretChange.Change] = [
            .setSecret("a", sealed), .removeSecret("s0"), .setCertificate("b", chain: [1], key: sealed),
            .removeCertificate("shop"), .introduceKey(5), .activateKey(5),
        ]
        var random = RandomSource(seed: 1)
        for change in changes {
            let command = ClusterStateCommand.changeSecrets(
                SecretChange(change, author: "a", at: ClusterState.testTime))
            #expect(try ClusterStateCommand(decoding: command.encoded()) == command)
            for _ in 0..<100 {
                var bytes = command.encoded()
                bytes[2 + Int(random.below(UInt32(bytes.count - 2)))] = UInt8(random.below(256))
                if let damaged = try? ClusterStateCommand(decoding: bytes) { _ = state.apply(damaged) }
            }
            #expect(try ClusterState(decoding: state.encoded()) == state)
        }
    }

    @Test func backupOpensOnlyWithItsPassphrase() throws {
        var archive = try SnapshotArchive(
            of: ReplicatedState(), through: LogIndex(1), term: Term(1), cluster: "c", by: NodeID(1), at: .now())
        let keys = (0..<32).map { _ in SealingKey.random() }
        archive.encryptionKeys = try PassphraseSealedKeys(keys, passphrase: "correct horse")
        let read = try #require(try SnapshotArchive(decoding: archive.encoded()).encryptionKeys)
        #expect(try read.open(passphrase: "correct horse") == keys)
        #expect(try read.open(passphrase: "correct house") == nil)
    }

    /// Backups and sessions depend on these results. Python's hashlib and hmac computed them.
    @Test func derivesKeysAsOtherImplementationsDo() throws {
        let key = try SealingKey(passphrase: "correct horse", salt: [1, 2, 3])
        #expect(Array(key.bytes.prefix(8)) == [10, 239, 108, 104, 189, 162, 72, 95])
        #expect(key.derived(for: "purpose").map { Array($0.bytes.prefix(8)) } == [31, 88, 68, 153, 53, 253, 164, 41])
    }
}
