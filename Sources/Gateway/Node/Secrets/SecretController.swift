import Admin
import Model
import Posix
import State
import TLS
import VirtualIP

/// Decrypts the secrets that the configuration uses, and reports those that this node cannot use. Confined to the
/// control thread.
final class SecretController {
    private static let subjectPrefix = "secret "
    private static let maxReportedSecrets = 5

    private let dataPlane: DataPlaneState
    private var secrets = ReplicatedSecrets()
    private var acme = ReplicatedACMEState()
    private var keyring = EncryptionKeyring()
    private var level = FeatureLevel.released
    private var configuration: GatewayConfiguration?
    /// The result of the last resolution, which lists the secrets in use.
    private var resolver = SecretResolver { _ in nil }
    private var logged: Set<String> = []

    init(_ dataPlane: DataPlaneState) { self.dataPlane = dataPlane }

    var derivesKeys: Bool { resolver.derivesKeys }

    /// Applies the served state. Returns true if a value in use has changed, so that `resolved` must be called again.
    func update(_ state: ClusterState, _ keyring: EncryptionKeyring) -> Bool {
        let hasNewLevel = state.level != level
        guard hasNewLevel || state.secrets != secrets || state.certificates != acme || keyring != self.keyring else {
            return false
        }
        let hasNewKey = derivesKeys && keyring.current != self.keyring.current
        let hasNewValue = resolver.names.contains { name in
            (state.secrets.values[name] != secrets.values[name] || keyring != self.keyring)
                && state.secrets.value(of: name, keyring) != secrets.value(of: name, self.keyring)
        }
        (secrets, acme, self.keyring, level) = (state.secrets, state.certificates, keyring, state.level)
        if hasNewKey || hasNewValue || hasNewLevel && !resolver.names.isEmpty { return true }
        reportProblems()
        return false
    }

    /// Returns the configuration with the values of its secrets filled in.
    func resolved(_ configuration: GatewayConfiguration) -> GatewayConfiguration {
        self.configuration = configuration
        dataPlane.setUnresolvedConfiguration(configuration)
        resolver = SecretResolver(key: keyring.current) { [secrets, keyring, level] name in
            // Releases before 0.2.0 stored such a reference from the admin API as literal text, and served it as that.
            level < .third ? SecretText.reference(to: name) : secrets.value(of: name, keyring)
        }
        var result = configuration
        result.resolveSecrets(with: &resolver)
        reportProblems()
        return result
    }

    private func reportProblems() {
        let unreadable = countUnreadableValues()
        var problems = resolver.failures.sorted { $0.key < $1.key }.prefix(Self.maxReportedSecrets).map(problem)
        if unreadable > 0 {
            problems.insert(
                ClusterProblem(
                    "\(Self.subjectPrefix)(all)", .outage,
                    summary: "this node lacks the encryption key for \(counted(unreadable, "value")) in use",
                    effect: "it refuses the clients that need these certificates and secrets",
                    command: "gwnode encryption-key show", since: .now()), at: 0)
        }
        for problem in problems where !logged.contains(problem.summary) { Log.error("secrets: \(problem.summary)") }
        logged = Set(problems.map(\.summary))
        dataPlane.vitals.record(
            .missingEncryptionKey, count: unreadable, problems: problems, replacing: Self.subjectPrefix)
    }

    private func problem(_ name: String, _ failure: SecretResolver.Failure) -> ClusterProblem {
        let isSet = secrets.values[name] != nil
        let reason =
            switch failure {
            case .unavailable: isSet ? "cannot be decrypted on this node" : "is not set"
            case .unsuitable(let rule): "cannot be used: \(rule)"
            }
        let needsOnlyKey = failure == .unavailable && isSet && keyring.current == nil
        return ClusterProblem(
            Self.subjectPrefix + name, .outage, summary: "the secret \(name) \(reason)",
            effect: "routes that need it respond with 503, and sticky sessions that need it start over",
            command: needsOnlyKey ? nil : "gwnode secrets set \(name)", since: .now())
    }

    private func countUnreadableValues() -> Int {
        guard let configuration else { return 0 }
        func lacksKey(_ value: SealedSecret?) -> Bool { value.map { keyring.keys[$0.keyID] == nil } ?? false }
        let hasUnreadableACME = acme.usedKeyIDs.contains { keyring.keys[$0] == nil }
        let managed = hasUnreadableACME ? configuration.managedNames().map { acme.entries[$0.name]?.key } : []
        let stored = configuration.storedCertificateNames.map { secrets.certificates[$0]?.key }
        let lacksDerivedKey = derivesKeys && keyring.currentID != nil && keyring.current == nil
        return (managed + stored + resolver.names.map { secrets.values[$0]?.value }).count(where: lacksKey)
            + (lacksDerivedKey ? 1 : 0)
    }
}
