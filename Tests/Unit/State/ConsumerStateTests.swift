import Model
import Posix
import State
import Testing

@Suite struct ConsumerStateTests {
    private static let timestamp = WallTime(millisecondsSince1970: 7)

    private func change(_ name: String, _ change: APIConsumerChange.Change) -> ClusterStateCommand {
        .changeConsumer(APIConsumerChange(name: name, change, author: "anna", at: Self.timestamp))
    }

    @Test func signOutsAreOrderedWithoutClocksAndExpireWithTheirSessions() throws {
        var state = ClusterState()
        _ = state.apply(.raiseLevel(.third, author: "anna", at: Self.timestamp))
        func signOut(_ subject: String, day: Int) throws {
            let command = ClusterStateCommand.signOut(
                SignOutChange(subject: subject, author: "anna", at: WallTime(secondsSince1970: day * 86_400)))
            #expect(try ClusterStateCommand(decoding: command.encoded()) == command && command.requiredLevel == .third)
            #expect(state.apply(command) == .applied)
            #expect(try ClusterState(decoding: state.encoded()) == state)
        }
        try signOut("staff/anna", day: 10)
        let serial = state.signOuts.latestSerial
        try signOut("staff/" + String(repeating: "b", count: 256), day: 9)
        #expect(state.signOuts.latestSerial > serial)
        #expect(!state.signOuts.hasEndedSession(of: "staff/anna", by: "staff", after: serial))
        #expect(state.signOuts.hasEndedSession(of: "staff/anna", by: "staff", after: serial - 1))
        try signOut("staff", day: 11)
        try signOut("other/bob", day: 40)
        #expect(state.signOuts.serials.keys.sorted() == ["other/bob", "staff"])
        try signOut("other/bob", day: 42)
        #expect(state.signOuts.serials.keys.sorted() == ["other/bob"])
    }

    @Test func importsAllOrNothing() throws {
        func entry(_ name: String, key: String, groups: [String] = []) throws -> APIConsumerImport.Entry {
            var consumer = APIConsumer(groups: groups)
            consumer.keys = [try #require(StoredAPIKey(importing: key, at: Self.timestamp))]
            consumer.password = PasswordHash(text: "$apr1$\(name)")
            return APIConsumerImport.Entry(name, consumer)
        }
        var state = ClusterState()
        func apply(_ entries: APIConsumerImport.Entry...) throws -> StateCommandOutcome {
            let command = ClusterStateCommand.importConsumers(.init(entries, author: "anna", at: Self.timestamp))
            return state.apply(try ClusterStateCommand(decoding: command.encoded()))
        }
        _ = state.apply(.raiseLevel(.third, author: "anna", at: Self.timestamp))
        _ = state.apply(change("a", .put(groups: ["old"])))
        #expect(try apply(entry("a", key: "key-of-a", groups: ["new"]), entry("b", key: "key-of-b")) == .applied)
        #expect(state.consumers.entries["a"]?.groups == ["new", "old"])
        #expect(state.consumers.entries["a"]?.keys.map(\.id) == ["sha256-ee063bb3"])
        #expect(state.consumers.entries["b"]?.password?.text == "$apr1$b")
        let before = state
        #expect(try apply(entry("b", key: "key-of-b")) == .unchanged)
        let refusal = StateCommandOutcome.refused(.consumer(.sharedKey("d", with: "a")))
        #expect(try apply(entry("c", key: "key-of-c"), entry("d", key: "key-of-a")) == refusal)
        #expect(state == before)
        #expect(try ClusterState(decoding: state.encoded()) == state)
    }

    @Test func addsAndRemovesConsumersAndCredentials() throws {
        var state = ClusterState()
        _ = state.apply(.raiseLevel(.second, author: "anna", at: Self.timestamp))
        let secret = PlaintextAPIKey.random()
        let key = StoredAPIKey(secret, at: Self.timestamp)
        #expect(state.apply(change("mobile", .addKey(key))) == .refused(.consumer(.unknown("mobile"))))
        #expect(state.apply(change("mobile", .put(groups: ["b", "a", "b"]))) == .applied)
        #expect(state.apply(change("mobile", .put(groups: ["a", "b"]))) == .unchanged)
        #expect(state.apply(change("mobile", .addKey(key))) == .applied)
        #expect(state.consumers.entries["mobile"]?.groups == ["a", "b"])
        #expect(state.apply(change("mobile", .put(groups: []))) == .applied)
        #expect(state.consumers.entries["mobile"]?.keys == [key], "groups change, keys stay")
        #expect(try ClusterState(decoding: state.encoded()) == state)
        #expect(!String(decoding: state.encoded(), as: UTF8.self).contains(secret.text))
        let unknown = StateCommandRefusal.consumer(.unknownKey("mobile", id: "gw_none"))
        #expect(state.apply(change("mobile", .removeKey(id: "gw_none"))) == .refused(unknown))
        #expect(state.apply(change("mobile", .removeKey(id: key.id))) == .applied)
        #expect(state.consumers.entries["mobile"]?.keys == [])
        let password = PasswordHash(text: "$y$hash")
        #expect(state.apply(change("mobile", .removePassword)) == .refused(.consumer(.noPassword("mobile"))))
        #expect(state.apply(change("web", .setPassword(password))) == .refused(.consumer(.unknown("web"))))
        #expect(state.apply(change("mobile", .setPassword(password))) == .applied)
        #expect(state.consumers.entries["mobile"]?.password == password)
        #expect(try ClusterState(decoding: state.encoded()) == state)
        #expect(state.apply(change("mobile", .removePassword)) == .applied)
        #expect(state.apply(change("mobile", .remove)) == .applied)
        #expect(state.consumers.entries.isEmpty)
        #expect(state.journal.entries.last?.event.description == "consumer mobile removed by anna")
        #expect(try ClusterState(decoding: state.encoded()) == state)
    }

    @Test func limitsKeysPerConsumer() {
        var state = ClusterState()
        _ = state.apply(change("a", .put(groups: [])))
        for _ in 0..<APIConsumers.Limit.keys {
            #expect(state.apply(change("a", .addKey(StoredAPIKey(.random(), at: Self.timestamp)))) == .applied)
        }
        let outcome = state.apply(change("a", .addKey(StoredAPIKey(.random(), at: Self.timestamp))))
        #expect(outcome == .refused(.tooMany(what: "keys of a consumer", limit: APIConsumers.Limit.keys)))
    }

    @Test func commandsRoundTrip() throws {
        let changes: [APIConsumerChange.Change] = [
            .put(groups: ["a"]), .remove, .addKey(StoredAPIKey(.random(), at: Self.timestamp)), .removeKey(id: "gw_1"),
            .setPassword(PasswordHash(text: "$y$a")), .removePassword,
        ]
        for edit in changes {
            let command = change("mobile", edit)
            #expect(try ClusterStateCommand(decoding: command.encoded()) == command && command.requiredLevel == .second)
        }
    }

    @Test func keysHaveEnoughBitsAndDiffer() {
        let keys = (0..<100).map { _ in PlaintextAPIKey.random() }
        #expect(Set(keys.map(\.text)).count == 100 && keys.allSatisfy { $0.text.utf8.count == 46 })
        #expect(keys.allSatisfy { $0.text.hasPrefix($0.id) && $0.id.utf8.count == 9 })
    }
}
