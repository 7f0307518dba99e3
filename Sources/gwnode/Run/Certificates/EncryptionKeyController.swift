import Admin
import Glibc
import HTTP
import Model
import Posix
import Raft
import State
import Synchronization
import TLS

/// Queues other nodes' requests for the cluster's encryption key, and their replies, on the way from the consensus
/// thread to the control thread.
final class EncryptionKeyInbox: Sendable {
    private static let capacity = 64
    private let messages = Lock<[(EncryptionKeyMessage, NodeID)]>([])

    func enqueue(_ message: [UInt8], from node: NodeID) {
        guard let message = try? EncryptionKeyMessage(decoding: message) else { return }
        messages.withLock { if $0.count < Self.capacity { $0.append((message, node)) } }
    }

    func take() -> [(EncryptionKeyMessage, NodeID)] {
        messages.withLock { messages in
            defer { messages = [] }
            return messages
        }
    }
}

/// Ensures that all nodes share one key for encrypting secrets in the replicated state. The leader generates the key.
/// If the nodes communicate over TLS, the others request the key; otherwise the operator must copy the file. Confined
/// to the control thread.
final class EncryptionKeyController {
    private static let refreshInterval = Nanoseconds.seconds(1)
    private static let requestInterval = Nanoseconds.seconds(2)
    private static let subject = "encryption key"

    private let node: NodeConfiguration
    private let reportExtension: LocalNodeReportExtension
    private let inbox: EncryptionKeyInbox
    private let send: (_ message: [UInt8], _ node: NodeID) -> Void
    private var file: EncryptionKeyFile
    private var nextRefresh = Instant.zero
    private var nextRequest = Instant.zero
    private var reportedProblem: String?

    var key: SealingKey? { file.key }

    /// Whether the connections between nodes use TLS, so that the cluster's encryption key can be sent over them.
    private var hasPeerTLS: Bool { node.certificate != nil }

    init(
        _ node: NodeConfiguration, _ reportExtension: LocalNodeReportExtension, _ inbox: EncryptionKeyInbox,
        send: @escaping (_ message: [UInt8], _ node: NodeID) -> Void
    ) {
        self.node = node
        self.reportExtension = reportExtension
        self.inbox = inbox
        self.send = send
        file = EncryptionKeyFile(path: node.encryptionKey ?? "\(node.dataDirectory)/encryption.key")
        file.refresh()
    }

    /// Returns whether a majority of voters has this node's key for encrypting secrets, so that the key survives any
    /// failure that the cluster survives.
    func isKeyOnMajority(_ view: ClusterStateView) -> Bool {
        guard let key else { return false }
        let voters = view.raft.membership.voters
        return voters.count { $0 == node.node.id || holders(of: key.id, view).contains($0) } > voters.count / 2
    }

    private func holders(of key: UInt64, _ view: ClusterStateView) -> [NodeID] {
        view.connected.filter { view.lastReports[$0]?.reportExtension.encryptionKeyID == key }.sorted()
    }

    /// Generates the cluster's key for encrypting secrets, or exchanges it with peers, and reports a problem if this
    /// node lacks it.
    ///
    /// - Parameter isNeeded: Whether there is, or soon will be, a secret to encrypt.
    func update(_ view: ClusterStateView, isNeeded: Bool) {
        let now = Instant.now()
        if now >= nextRefresh {
            nextRefresh = now + Self.refreshInterval
            file.refresh()
        }
        let wanted = wantedKey(view)
        handleMessages(wanted)
        let advertised = isNeeded ? file.key?.id ?? 0 : 0
        if reportExtension.current.encryptionKeyID != advertised {
            reportExtension.update { $0.encryptionKeyID = advertised }
        }
        guard isNeeded else { return clearProblem() }
        if let problem = file.problem { return reportProblem(problem.what, command: problem.command) }
        guard let wanted else {
            if file.key == nil, view.raft.role == .leader, view.raft.hasQuorum { store(.random()) }
            return clearProblem()
        }
        if wanted == file.key?.id { return clearProblem() }
        let holders = holders(of: wanted, view)
        guard let holder = holders.first else {
            // No node has the expected encryption key. If a majority shares this node's key instead, the operator has
            // deliberately replaced a lost one, so there is nothing to report.
            if isKeyOnMajority(view) { return clearProblem() }
            return reportProblem(
                "no node has the key for the cluster's private keys",
                command:
                    "openssl rand -base64 32 > \(file.path)   # only if the old file is lost: on one node, then copy it"
            )
        }
        if hasPeerTLS {
            if now >= nextRequest {
                nextRequest = now + Self.requestInterval
                send(EncryptionKeyMessage.request(wanted).encoded(), holder)
            }
            return
        }
        let host = view.state.members[holder].flatMap { HostPort(parsing: $0.raft)?.host } ?? "HOST"
        reportProblem(
            "this node lacks the key for the cluster's private keys, \(file.path)",
            command: "scp \(host):\(file.path) \(file.path)")
    }

    /// Returns the ID of the encryption key that this node should have: the key of the existing secrets, or else the
    /// leader's key.
    private func wantedKey(_ view: ClusterStateView) -> UInt64? {
        if let sealed = view.state.certificates.sealingKeyID { return sealed }
        guard let leader = view.raft.leader, leader != node.node.id else { return nil }
        let advertised = view.lastReports[leader]?.reportExtension.encryptionKeyID ?? 0
        return advertised == 0 ? file.key?.id : advertised
    }

    private func handleMessages(_ wanted: UInt64?) {
        for (message, sender) in inbox.take() where hasPeerTLS {
            switch message {
            case .request(let id):
                if let key = file.key, key.id == id { send(EncryptionKeyMessage.reply(key).encoded(), sender) }
            case .reply(let key): if key.id == wanted, key.id != file.key?.id { store(key) }
            }
        }
    }

    private func store(_ key: SealingKey) {
        do throws(SystemError) {
            try file.replace(with: key)
            Log.info("acme: saved the cluster's encryption key: \(file.path)", [.path(file.path)])
        } catch { reportProblem("cannot save the encryption key: \(error)", command: nil) }
    }

    private func reportProblem(_ what: String, command: String?) {
        if reportedProblem != what { Log.error("acme: \(what)") }
        reportedProblem = what
        reportExtension.recordProblem(
            Self.subject, .degraded, summary: what,
            effect: "this node cannot use the certificates from the ACME server", command: command)
    }

    private func clearProblem() {
        if reportedProblem != nil { reportExtension.resolveProblem(Self.subject) }
        reportedProblem = nil
    }
}
