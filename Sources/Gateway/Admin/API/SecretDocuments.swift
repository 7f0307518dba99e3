import Model
import Posix
import State
import TLS

/// The response body of `GET /v1/secrets`, sorted by name. It has no values.
package struct SecretsDocument: Codable, Sendable {
    package struct Secret: Codable, Sendable {
        package var name: String
        /// The time of the last change, in RFC 3339 format.
        package var changedAt: String
        package var author: String
    }

    package var secrets: [Secret]

    init(_ state: ReplicatedSecrets) {
        secrets = state.values.sorted { $0.key < $1.key }.map {
            Secret(name: $0.key, changedAt: $0.value.at.description, author: $0.value.author)
        }
    }
}

/// The body of `PUT /v1/secrets/{secret}`.
package struct SecretDocument: Codable, Sendable, JSONSchemaAnnotated {
    package var value: String

    package init(value: String) { self.value = value }

    static var properties: [String: [String: JSONValue]] {
        ["value": ["minLength": 1, "maxLength": .integer(ReplicatedSecrets.Limit.valueBytes)]]
    }
}

/// The response body of `GET /v1/certificates`, sorted by name.
package struct StoredCertificatesDocument: Codable, Sendable {
    package struct Entry: Codable, Sendable {
        package var name: String
        package var hosts: [String]
        /// The end of the validity period, in RFC 3339 format.
        package var expiresAt: String
        package var changedAt: String
        package var author: String
    }

    package struct File: Codable, Sendable {
        package var path: String
        package var expiresAt: String
    }

    package struct Managed: Codable, Sendable {
        package var name: String
        package var hosts: [String]
        /// This and the next two times are absent until the certificate has been issued.
        package var issuedAt: String?
        package var expiresAt: String?
        package var renewsAt: String?
        /// The time of the last attempt, if that has failed.
        package var failedAt: String?
        package var problem: String?
        package var help: String?
    }

    package struct Host: Codable, Sendable {
        package var host: String
        package var listener: String
        /// One for each key type. It is empty if the handshake is refused.
        package var certificates: [Reference]
        /// False if the host gets the listener's default certificate, or none.
        package var covered: Bool
    }

    package struct Reference: Codable, Sendable {
        /// `acme`, `stored` or `file`.
        package var source: String
        package var name: String
    }

    /// The certificates from `gwnode certificates add`.
    package var certificates: [Entry]
    /// The certificate and CA files that the responding node has loaded, sorted by path.
    package var files: [File]
    /// The certificates that the cluster orders by ACME.
    package var acme: [Managed]
    /// The certificates that the responding node presents for each host.
    package var hosts: [Host]

    /// - Parameter loaded: The certificates that the node has loaded. Stored ones are called `certificate NAME`.
    init(
        _ state: ClusterState, loaded: [CertificateExpiry], _ configuration: GatewayConfiguration?,
        servers: [String: TLSServerContext]
    ) {
        acme = (configuration?.managedNames() ?? []).map { Managed($0, state.certificates) }.sorted {
            $0.name < $1.name
        }
        hosts = configuration.map { Host.all(in: $0, servers) } ?? []
        let fromFiles = loaded.filter { !$0.file.hasPrefix(ServerCertificate.storedPrefix) }
        files = Dictionary(fromFiles.map { ($0.file, $0.seconds) }, uniquingKeysWith: min).sorted { $0.key < $1.key }
            .map { File(path: $0.key, expiresAt: WallTime(secondsSince1970: $0.value).description) }
        certificates = state.secrets.certificates.sorted { $0.key < $1.key }.map { name, stored in
            let leaf = (try? Certificate.readAll(stored.chain))?.first
            return Entry(
                name: name, hosts: leaf?.serverNames ?? [],
                expiresAt: WallTime(secondsSince1970: leaf?.notAfterSeconds ?? 0).description,
                changedAt: stored.at.description, author: stored.author)
        }
    }
}

extension StoredCertificatesDocument.Managed {
    fileprivate init(_ managed: ACMEManagedName, _ state: ReplicatedACMEState) {
        func timestamp(_ seconds: Int64?) -> String? { seconds.map { WallTime(secondsSince1970: Int($0)).description } }
        let (entry, failure) = (state.entries[managed.name], state.failures[managed.name])
        self.init(
            name: managed.name, hosts: managed.identifiers, issuedAt: timestamp(entry?.notBeforeSeconds),
            expiresAt: timestamp(entry?.notAfterSeconds), renewsAt: timestamp(entry?.renewalSeconds),
            failedAt: failure?.at.description, problem: failure?.reason, help: failure?.help)
    }
}

extension StoredCertificatesDocument.Host {
    fileprivate static func all(in configuration: GatewayConfiguration, _ servers: [String: TLSServerContext]) -> [Self]
    {
        var hosts: [Self] = []
        for listener in configuration.listeners {
            guard let server = servers[listener.name] else { continue }
            for name in configuration.serverNames(of: listener, server) {
                let selection: CertificateSelection = server.selection(for: name)
                let references: [StoredCertificatesDocument.Reference] = selection.entries.map { entry in
                    .init(source: entry.source.rawValue, name: entry.name)
                }
                hosts.append(
                    Self(host: name, listener: listener.name, certificates: references, covered: selection.coversName))
            }
        }
        return hosts.sorted { ($0.host, $0.listener) < ($1.host, $1.listener) }
    }
}

/// The body of `PUT /v1/certificates/{certificate}`.
package struct CertificateBundleDocument: Codable, Sendable, JSONSchemaAnnotated {
    package var pem: String

    package init(pem: String) { self.pem = pem }

    static var properties: [String: [String: JSONValue]] {
        ["pem": ["description": "The certificate, followed by its intermediates, and the unencrypted private key."]]
    }
}

/// The response body of `GET /v1/encryption-key`. It has only the IDs of keys.
package struct EncryptionKeyDocument: Codable, Sendable {
    /// The ID of the key for new values, or nil if the cluster has not needed one yet.
    package var id: String?
    /// The ID of the key that takes over once the nodes have it.
    package var nextId: String?
    package var sealedValues: Int
    /// The purposes of the values that are still sealed with an earlier key, such as `secret chat-key`.
    package var sealedWithEarlierKeys: [String]

    init(_ state: ClusterState) {
        let values = state.sealedValues
        id = state.encryptionKeyID.map(SealingKey.name)
        nextId = state.secrets.nextKeyID.map(SealingKey.name)
        sealedValues = values.count
        sealedWithEarlierKeys = values.filter { $0.value.keyID != state.encryptionKeyID }.map(\.purpose).sorted()
    }
}

/// The response body of `POST /v1/encryption-key/rotate`.
package struct NewEncryptionKeyDocument: Codable, Sendable {
    package var id: String
}

/// The body of `POST /v1/snapshot`.
package struct PassphraseRequest: Codable, Sendable, JSONSchemaAnnotated {
    package var passphrase: String

    package init(passphrase: String) { self.passphrase = passphrase }

    static var properties: [String: [String: JSONValue]] {
        let length = PassphraseSealedKeys.passphraseLength
        return ["passphrase": ["minLength": .integer(length.lowerBound), "maxLength": .integer(length.upperBound)]]
    }
}
