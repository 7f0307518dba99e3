import Model
import Posix

extension ClusterState {
    /// Returns a line for each secret or stored certificate that `configuration` needs and could not use. A value that
    /// `keyring` cannot open is assumed to be suitable.
    package func secretProblems(in configuration: GatewayConfiguration, _ keyring: EncryptionKeyring) -> [String] {
        var (resolved, resolver) = (configuration, SecretResolver { secrets.value(of: $0, keyring) })
        resolved.resolveSecrets(with: &resolver)
        let values = resolver.failures.sorted { $0.key < $1.key }.compactMap { name, failure in
            switch failure {
            case .unsuitable(let rule): SecretChangeRefusal.unsuitable(name, rule: rule).description
            case .unavailable:
                secrets.values[name] == nil ? "there is no secret \(name); run `gwnode secrets set \(name)` first" : nil
            }
        }
        return values
            + configuration.storedCertificateNames.subtracting(secrets.certificates.keys).sorted().map {
                "there is no certificate \($0); run `gwnode certificates add \($0) FILE...` first"
            }
    }

    /// Returns why `configuration` could not use `value` for the secret `name`, or nil if it can.
    package func refusal(
        of value: String, for name: String, in configuration: GatewayConfiguration, _ keyring: EncryptionKeyring
    ) -> SecretChangeRefusal? {
        var (resolved, resolver) = (
            configuration, SecretResolver { $0 == name ? value : secrets.value(of: $0, keyring) }
        )
        resolved.resolveSecrets(with: &resolver)
        guard case .unsuitable(let rule) = resolver.failures[name] else { return nil }
        return .unsuitable(name, rule: rule)
    }
}
