import Admin
import Glibc
import HTTP
import Model
import Posix
import Raft
import State
import TLS

/// Tells the operator why this node lacks an encryption key, and how to get it. Confined to the control thread.
struct EncryptionKeyProblemReporter {
    private static let subject = "encryption key"

    private enum Effect: String {
        case noKey = "this node cannot use secrets, stored certificates or those from ACME"
        case onlyInMemory = "this node keeps using the key, but loses it in a restart or reload"
        case keptKey = "this node keeps using the key, and has a copy beside that file"
        case unusedKey = "the new key is not used yet"

        var severity: ClusterProblem.Severity {
            switch self {
            case .noKey, .onlyInMemory: .degraded
            case .keptKey, .unusedKey: .warning
            }
        }
    }

    private let vitals: LocalNodeVitals
    /// The paths are absolute, because the operator runs the command elsewhere, and often with the PATH of sudo.
    private let importCommand: String
    private var reported: String?

    init(configPath: String, _ vitals: LocalNodeVitals) {
        self.vitals = vitals
        let nodeFile = (try? canonicalPath(configPath)) ?? configPath
        importCommand = "\(installedPath() ?? "gwnode") encryption-key import gwnode.key --config \(nodeFile)"
    }

    /// - Parameter missing: The keys that this node needs and cannot request from others.
    mutating func update(
        _ file: EncryptionKeyFile, saveError: SystemError?, hasAllKeys: Bool, _ plan: EncryptionKeyPlan,
        missing: Set<UInt64>,
        _ view: ClusterStateView
    ) {
        if let saveError {
            return report(
                "cannot save the encryption key: \(saveError); \(saveError.hint)", hasAllKeys ? .onlyInMemory : .noKey,
                command: file.problem?.command)
        }
        if let problem = file.problem {
            return report(problem.what, hasAllKeys ? .keptKey : .noKey, command: problem.command)
        }
        for id in missing.sorted() {
            guard let holder = plan.holders(of: id).first else { continue }
            let host = view.state.members[holder].flatMap { HostPort(parsing: $0.raft)?.host } ?? "HOST"
            let isMain = view.lastReports[holder]?.vitals.encryptionKeyID == id
            let source = "\(host.contains(":") ? "[\(host)]" : host):\(isMain ? file.path : file.path(ofOtherKey: id))"
            return report(
                "this node lacks the encryption key \(SealingKey.name(of: id)), which nodes share only over TLS",
                id == view.state.secrets.nextKeyID && !plan.isCurrentMissing ? .unusedKey : .noKey,
                command: "scp \(source) gwnode.key && \(importCommand) && rm gwnode.key")
        }
        guard plan.hasHeardAllVoters else {
            guard plan.isCurrentMissing, plan.candidate == nil else { return clear() }
            return report("neither this node nor any that it reaches has the cluster's encryption key")
        }
        let next = view.state.secrets.nextKeyID
        if plan.isCurrentMissing, plan.candidate == nil {
            report(
                "no node has the cluster's encryption key; import a copy with `gwnode encryption-key import`",
                command: "gwnode encryption-key rotate   # only if it is lost: secrets must then be set again")
        } else if let next, plan.holders(of: next).isEmpty {
            report(
                "no node has reported the new encryption key \(SealingKey.name(of: next))", .unusedKey,
                command: "gwnode encryption-key rotate")
        } else {
            clear()
        }
    }

    mutating func clear() {
        if reported != nil { vitals.resolveProblem(Self.subject) }
        reported = nil
    }

    private mutating func report(
        _ what: String, _ effect: Effect = .noKey, command: String? = nil
    ) {
        if reported != what, effect != .unusedKey { Log.error("secrets: \(what)") }
        reported = what
        vitals.recordProblem(
            Self.subject, effect.severity, summary: what, effect: effect.rawValue, command: command)
    }
}
