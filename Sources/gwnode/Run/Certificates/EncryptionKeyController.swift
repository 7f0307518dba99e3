import Gateway
import Glibc
import Posix
import Raft
import Synchronization
import TLS

/// Passes encryption key messages from other nodes from the consensus thread to the control thread.
final class EncryptionKeyInbox: Sendable {
    private static let capacity = 64
    private let notes = Mutex<[(EncryptionKeyMessage, NodeID)]>([])

    func received(_ note: [UInt8], from node: NodeID) {
        guard let note = try? EncryptionKeyMessage(decoding: note) else { return }
        notes.withLock { if $0.count < Self.capacity { $0.append((note, node)) } }
    }

    func take() -> [(EncryptionKeyMessage, NodeID)] {
        notes.withLock { notes in
            defer { notes = [] }
            return notes
        }
    }
}

/// Ensures that all nodes share one key for encrypting secrets in the replicated state. The leader generates the key.
/// If the nodes communicate over TLS, the others request the key; otherwise the operator must copy the file. Confined
/// to the control thread.
final class EncryptionKeyController {
    private static let lookPause = Nanoseconds.seconds(1)
    private static let askPause = Nanoseconds.seconds(2)
    private static let subject = "encryption key"

    private let node: NodeConfiguration
    private let supplement: LocalReportExtension
    private let inbox: EncryptionKeyInbox
    private let send: (_ note: [UInt8], _ node: NodeID) -> Void
    private var file: EncryptionKeyFile
    private var looksAt = Instant.zero
    private var asksAt = Instant.zero
    private var troubled: String?

    var key: SealingKey? { file.key }

    /// Whether the connections between nodes use TLS, so that the key can be sent over them.
    private var isSecured: Bool { node.certificate != nil }

    init(
        _ node: NodeConfiguration, _ supplement: LocalReportExtension, _ inbox: EncryptionKeyInbox,
        send: @escaping (_ note: [UInt8], _ node: NodeID) -> Void
    ) {
        self.node = node
        self.supplement = supplement
        self.inbox = inbox
        self.send = send
        file = EncryptionKeyFile(path: node.encryptionKey ?? "\(node.dataDirectory)/encryption.key")
        file.refresh()
    }

    /// Returns whether a majority of voters has this node's key, so that the key survives any failure that the cluster
    /// survives.
    func isEstablished(_ view: ClusterView) -> Bool {
        guard let key else { return false }
        let voters = view.raft.membership.voters
        return voters.count { $0 == node.node.id || holders(of: key.id, view).contains($0) } > voters.count / 2
    }

    private func holders(of key: UInt64, _ view: ClusterView) -> [NodeID] {
        view.connected.filter { view.sightings[$0]?.supplement.encryptionKey == key }.sorted()
    }

    /// Generates, requests or hands out the key, and reports a problem if this node lacks it.
    ///
    /// - Parameter isNeeded: Whether there is, or soon will be, a secret to encrypt.
    func update(_ view: ClusterView, isNeeded: Bool) {
        let now = Instant.now()
        if now >= looksAt {
            looksAt = now + Self.lookPause
            file.refresh()
        }
        let wanted = wantedKey(view)
        answer(wanted)
        let told = isNeeded ? file.key?.id ?? 0 : 0
        if supplement.current.encryptionKey != told { supplement.change { $0.encryptionKey = told } }
        guard isNeeded else { return settle() }
        if let problem = file.problem { return complain(problem.what, command: problem.command) }
        guard let wanted else {
            if file.key == nil, view.raft.role == .leader, view.raft.hasQuorum { keep(.random()) }
            return settle()
        }
        if wanted == file.key?.id { return settle() }
        let holders = holders(of: wanted, view)
        guard let holder = holders.first else {
            // If a majority has another key, the operator has deliberately replaced a lost one.
            if isEstablished(view) { return settle() }
            return complain(
                "no node has the key for the cluster's private keys",
                command:
                    "openssl rand -base64 32 > \(file.path)   # only if the old file is lost: on one node, then copy it"
            )
        }
        if isSecured {
            if now >= asksAt {
                asksAt = now + Self.askPause
                send(EncryptionKeyMessage.ask(wanted).encoded(), holder)
            }
            return
        }
        let place = view.state.members[holder].flatMap { HostPort(parsing: $0.raft)?.host } ?? "HOST"
        complain(
            "this node lacks the key for the cluster's private keys, \(file.path)",
            command: "scp \(place):\(file.path) \(file.path)")
    }

    /// Returns the ID of the key that this node should have: the key of the existing secrets, or else the leader's key.
    private func wantedKey(_ view: ClusterView) -> UInt64? {
        if let sealed = view.state.certificates.sealingKey { return sealed }
        guard let leader = view.raft.leader, leader != node.node.id else { return nil }
        let told = view.sightings[leader]?.supplement.encryptionKey ?? 0
        return told == 0 ? file.key?.id : told
    }

    private func answer(_ wanted: UInt64?) {
        for (note, sender) in inbox.take() where isSecured {
            switch note {
            case .ask(let id):
                if let key = file.key, key.id == id { send(EncryptionKeyMessage.give(key).encoded(), sender) }
            case .give(let key): if key.id == wanted, key.id != file.key?.id { keep(key) }
            }
        }
    }

    private func keep(_ key: SealingKey) {
        do throws(SystemError) {
            try file.replace(with: key)
            Log.info("acme: saved the cluster's encryption key: \(file.path)", [.path(file.path)])
        } catch { complain("cannot save the encryption key: \(error)", command: nil) }
    }

    private func complain(_ what: String, command: String?) {
        if troubled != what { Log.error("acme: \(what)") }
        troubled = what
        supplement.note(
            Self.subject, .degraded, what: what,
            effect: "this node cannot use the certificates from the ACME server", command: command)
    }

    private func settle() {
        if troubled != nil { supplement.settle(Self.subject) }
        troubled = nil
    }
}
