import Configuration
import Model
import State
import TLS

extension AdminHandler {
    func serve(_ operation: SecretOperation, author: String, _ respond: @escaping @Sendable (AdminResponse) -> Void) {
        switch operation {
        case .listSecrets(let consistency):
            services.readState(consistency) { respond(Self.response($0) { .json(SecretsDocument($0.secrets)) }) }
        case .listCertificates(let consistency):
            let loaded = services.metrics().certificates
            withState(consistency, respond) { [services] state in
                let configuration: GatewayConfiguration? = try? Self.activeFiles(state, services).merged
                return .json(
                    StoredCertificatesDocument(state, loaded: loaded, configuration, servers: services.tlsServers()))
            }
        case .describeKey(let consistency):
            services.readState(consistency) { respond(Self.response($0) { .json(EncryptionKeyDocument($0)) }) }
        case .edit(let edit):
            services.editSecrets(edit, by: author) { result in
                respond(Self.response(result) { .json(AcceptedDocument(accepted: true)) })
            }
        case .rotateKey:
            services.rotateEncryptionKey(by: author) { result in
                respond(
                    Self.response(result) { .json(NewEncryptionKeyDocument(id: SealingKey.name(of: $0)), status: 202) })
            }
        case .exportSnapshot(let passphrase, let consistency):
            services.exportSnapshot(passphrase: passphrase, consistency) {
                respond(Self.response($0, success: Self.backup))
            }
        }
    }

    static func backup(_ archive: SnapshotArchive) -> AdminResponse {
        AdminResponse(contentType: "application/octet-stream", body: archive.encoded())
    }
}
