import State
import TLS

extension AdminServices {
    package struct SecretServices: Sendable {
        package var edit: @Sendable (SecretEdit, _ author: String, @escaping Completion<Void>) -> Void
        /// Creates and announces a new encryption key, and completes with its ID. The leader activates it later.
        package var rotateKey: @Sendable (_ author: String, @escaping Completion<UInt64>) -> Void
        /// Takes a backup that includes the encryption keys.
        package var export: @Sendable (_ passphrase: String, Consistency, @escaping Completion<SnapshotArchive>) -> Void

        package init(
            edit: @escaping @Sendable (SecretEdit, String, @escaping Completion<Void>) -> Void,
            rotateKey: @escaping @Sendable (String, @escaping Completion<UInt64>) -> Void,
            export: @escaping @Sendable (String, Consistency, @escaping Completion<SnapshotArchive>) -> Void
        ) {
            self.edit = edit
            self.rotateKey = rotateKey
            self.export = export
        }
    }
}

extension AdminHandler {
    func serve(_ operation: SecretOperation, author: String, _ respond: @escaping @Sendable (AdminResponse) -> Void) {
        switch operation {
        case .listSecrets(let consistency):
            services.readState(consistency) { respond(Self.response($0) { .json(SecretsDocument($0.secrets)) }) }
        case .listCertificates(let consistency):
            let loaded = services.metrics().certificates
            withState(consistency, respond) { .json(StoredCertificatesDocument($0, loaded: loaded)) }
        case .describeKey(let consistency):
            services.readState(consistency) { respond(Self.response($0) { .json(EncryptionKeyDocument($0)) }) }
        case .edit(let edit):
            services.secrets.edit(edit, author) { result in
                respond(Self.response(result) { .json(AcceptedDocument(accepted: true)) })
            }
        case .rotateKey:
            services.secrets.rotateKey(author) { result in
                respond(
                    Self.response(result) { .json(NewEncryptionKeyDocument(id: SealingKey.name(of: $0)), status: 202) })
            }
        case .exportSnapshot(let passphrase, let consistency):
            services.secrets.export(passphrase, consistency) { respond(Self.response($0, success: Self.backup)) }
        }
    }

    static func backup(_ archive: SnapshotArchive) -> AdminResponse {
        AdminResponse(contentType: "application/octet-stream", body: archive.encoded())
    }
}
