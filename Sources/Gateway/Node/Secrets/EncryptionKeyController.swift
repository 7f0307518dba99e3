import Admin
import Model
import Posix
import Raft
import State
import TLS

/// Ensures that this node has the keys that seal values in the replicated state, and carries out `EncryptionKeyPlan`.
/// If the nodes communicate over TLS, they request keys from each other; otherwise the operator must copy them.
/// Confined to the control thread.
package final class EncryptionKeyController {
    private static let refreshInterval = Nanoseconds.seconds(1)
    private static let requestInterval = Nanoseconds.milliseconds(500)

    private let node: NodeConfiguration
    private let vitals: LocalNodeVitals
    private let shared: SharedEncryptionKeyring
    private let inbox: EncryptionKeyInbox
    private let send: (_ message: [UInt8], _ node: NodeID) -> Void
    private var proposer: EncryptionKeyProposer
    private var reporter: EncryptionKeyProblemReporter
    private var file: EncryptionKeyFile
    private var saveError: SystemError?
    private var nextRefresh = Instant.zero
    private var nextRequest = Instant.zero
    /// The parts of the state whose change must not wait for the next refresh.
    private var seen: (secrets: [ReplicatedSecrets], certificates: [ReplicatedACMEState]) = ([], [])
    /// The IDs of the keys that the replicated state names, including the state that is still being served.
    private var usedIDs: Set<UInt64> = []
    /// The keys outside the main file that this node needs and has.
    private var otherKeys: [UInt64: SealingKey] = [:]

    private(set) var keyring = EncryptionKeyring()
    /// The key with which a leader may seal ACME keys. It is nil while values are being sealed again, because
    /// certificates that still have the previous key would be taken for lost and ordered again.
    private(set) var acmeKey: SealingKey?
    /// The key that is to replace the cluster's, because no node has that one.
    private(set) var replacementKeyID: UInt64?
    /// Whether the configuration has names for ACME, and so needs a key although nothing may be sealed yet.
    var isNeededForACME = false

    package init(
        _ node: NodeConfiguration, configPath: String, _ dataPlane: DataPlaneState, _ inbox: EncryptionKeyInbox,
        propose: @escaping AutomaticProposal, send: @escaping (_ message: [UInt8], _ node: NodeID) -> Void
    ) {
        self.node = node
        vitals = dataPlane.vitals
        shared = dataPlane.encryptionKeys
        self.inbox = inbox
        self.send = send
        proposer = EncryptionKeyProposer(author: node.node.name, propose: propose)
        reporter = EncryptionKeyProblemReporter(configPath: configPath, vitals)
        file = FileDeadline.enforce { EncryptionKeyFile(path: node.encryptionKeyPath) }
        advertiseKeys()
    }

    /// Call after every event and periodically.
    ///
    /// - Parameter derivesKeys: Whether the configuration needs a key that is derived from the cluster's.
    func update(_ view: ClusterStateView, derivesKeys: Bool) {
        let (now, state) = (Instant.now(), view.displayed.state)
        let isRefreshed = refreshIfDue([state] + [view.served].compactMap(\.self), at: now)
        var plan = makePlan(view)
        let isNeeded = isNeededForACME || derivesKeys || !usedIDs.isEmpty
        let wanted = isNeeded ? usedIDs.union([plan.candidate].compactMap(\.self)) : []
        if isRefreshed {
            otherKeys = [:]
            for id in wanted where id != file.key?.id { otherKeys[id] = keyring.keys[id] ?? file.key(withID: id) }
            if isNeeded { restoreFiles() }
        }
        let hasPeerTLS = node.certificate != nil || view.state.trust.authority != nil
        if hasPeerTLS { exchangeKeys(wanted, view, at: now) }
        let isLeading = view.raft.role == .leader && view.raft.hasQuorum && state.leader?.term == view.raft.term
        if isNeeded, saveError == nil, file.problem == nil {
            if isLeading, plan.needsFirstKey { save(.random(), asMain: true) }
            if let key = plan.mainKey.flatMap({ otherKeys[$0] }), key != file.key { save(key, asMain: true) }
        }
        keyring = EncryptionKeyring(
            Array(otherKeys.values) + [file.key].compactMap(\.self), currentID: state.secrets.keyID)
        advertiseKeys()
        let isAutomatic = hasPeerTLS || view.raft.membership.voters.count == 1
        shared.publish(keyring, timeout: .seconds(isAutomatic ? 10 : 3), at: now)
        plan = makePlan(view)
        replacementKeyID = plan.isCurrentMissing ? plan.candidate : nil
        let isResealing =
            state.secrets.keyID != nil
            && usedIDs.contains {
                $0 != plan.mainKey && $0 != plan.candidate && !plan.holders(of: $0).isEmpty
            }
        acmeKey = isResealing ? nil : plan.sealingKey.flatMap { keyring.keys[$0] }
        if isNeeded, isLeading { proposer.update(plan, isResealing: isResealing, state, keyring, at: now) }
        guard isNeeded else { return reporter.clear() }
        let missing = hasPeerTLS ? [] : wanted.subtracting(keyring.keys.keys)
        let hasAllKeys = !wanted.isEmpty && wanted.isSubset(of: keyring.keys.keys)
        reporter.update(file, saveError: saveError, hasAllKeys: hasAllKeys, plan, missing: missing, view)
    }

    private func refreshIfDue(_ states: [ClusterState], at now: Instant) -> Bool {
        let current = (secrets: states.map(\.secrets), certificates: states.map(\.certificates))
        guard now >= nextRefresh || current != seen else { return false }
        (seen, nextRefresh, saveError) = (current, now + Self.refreshInterval, nil)
        file.refresh()
        usedIDs = Set(states.flatMap(\.usedEncryptionKeyIDs) + states.compactMap(\.secrets.nextKeyID))
        return true
    }

    private func restoreFiles() {
        for key in [file.key].compactMap(\.self) + otherKeys.values {
            do throws(SystemError) {
                guard let path = try file.restore(key) else { continue }
                Log.warning(
                    "secrets: the file of the encryption key \(key) is missing or unusable; saved the key again: \(path)",
                    [.path(path)])
            } catch { saveError = error }
        }
    }

    private func makePlan(_ view: ClusterStateView) -> EncryptionKeyPlan {
        var nodes = [node.node.id: EncryptionKeyPlan.NodeKeys(main: file.key?.id, others: Set(otherKeys.keys))]
        for id in view.connected where view.raft.membership.allMembers.contains(id) {
            guard let last = view.lastReports[id], last.vitals.pid == last.report.pid else { continue }
            nodes[id] = last.vitals.encryptionKeys
        }
        return EncryptionKeyPlan(
            view.displayed.state, nodes: nodes, voters: Array(view.raft.membership.voters), leader: view.raft.leader)
    }

    private func advertiseKeys() {
        let (main, others) = (file.key?.id ?? 0, otherKeys.keys.sorted())
        vitals.update { ($0.encryptionKeyID, $0.otherEncryptionKeyIDs) = (main, others) }
    }

    /// Gives keys to members only, so that a removed node does not get the key that replaces the one it knows.
    private func exchangeKeys(_ wanted: Set<UInt64>, _ view: ClusterStateView, at now: Instant) {
        func key(_ id: UInt64) -> SealingKey? { file.key?.id == id ? file.key : otherKeys[id] }
        let members = view.connected.filter {
            view.raft.membership.allMembers.contains($0) && view.state.desiredRoles[$0] != .removed
        }
        for (message, sender) in inbox.take() where members.contains(sender) {
            switch message {
            case .request(let id): if let key = key(id) { send(EncryptionKeyMessage.reply(key).encoded(), sender) }
            case .reply(let new): if wanted.contains(new.id), key(new.id) == nil { save(new, asMain: false) }
            }
        }
        let missing = wanted.filter { key($0) == nil }
        guard !missing.isEmpty, now >= nextRequest else { return }
        nextRequest = now + Self.requestInterval
        for id in missing {
            for member in members { send(EncryptionKeyMessage.request(id).encoded(), member) }
        }
    }

    private func save(_ key: SealingKey, asMain: Bool) {
        let previous = file.key
        do throws(SystemError) {
            if asMain { try file.replace(with: key) } else { try file.add(key) }
        } catch { return saveError = error }
        for key in [previous, key].compactMap(\.self) { otherKeys[key.id] = key == file.key ? nil : key }
        let path = key == file.key ? file.path : file.path(ofOtherKey: key.id)
        Log.info("secrets: saved the cluster's encryption key \(key): \(path)", [.path(path)])
    }
}
