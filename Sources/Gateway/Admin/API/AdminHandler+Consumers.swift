import Model
import Posix
import State

extension AdminHandler {
    func listConsumers(
        _ consistency: AdminServices.Consistency, _ respond: @escaping @Sendable (AdminResponse) -> Void
    ) {
        services.readState(consistency) { result in
            respond(Self.response(result) { .json(ConsumersDocument($0.consumers)) })
        }
    }

    func change(
        _ name: String, _ change: APIConsumerChange.Change, author: String,
        _ respond: @escaping @Sendable (AdminResponse) -> Void
    ) {
        services.changeConsumer(APIConsumerChange(name: name, change, author: author, at: .now())) { result in
            respond(Self.response(result) { .json(AcceptedDocument(accepted: true)) })
        }
    }

    func importConsumers(
        _ entries: [APIConsumerImport.Entry], author: String, _ respond: @escaping @Sendable (AdminResponse) -> Void
    ) {
        services.importConsumers(APIConsumerImport(entries, author: author, at: .now())) { result in
            respond(Self.response(result) { .json(AcceptedDocument(accepted: true)) })
        }
    }

    func signOut(_ subject: String, author: String, _ respond: @escaping @Sendable (AdminResponse) -> Void) {
        services.signOut(SignOutChange(subject: subject, author: author, at: .now())) { result in
            respond(Self.response(result) { .json(AcceptedDocument(accepted: true)) })
        }
    }

    /// Hashes and stores a consumer's password. Hashing blocks the admin thread for about 25 ms, which is an acceptable
    /// delay for other API requests.
    func setPassword(
        of name: String, to password: String, author: String, _ respond: @escaping @Sendable (AdminResponse) -> Void
    ) {
        guard let hash = PasswordHash(of: password) else {
            return respond(.problem(503, "not enough memory to hash the password", isRetryable: true))
        }
        change(name, .setPassword(hash), author: author, respond)
    }

    /// Creates an API key for the consumer. Only its digest is stored, so the key appears in this response and never
    /// again.
    func createKey(of name: String, author: String, _ respond: @escaping @Sendable (AdminResponse) -> Void) {
        let secret = PlaintextAPIKey.random()
        let change = APIConsumerChange.Change.addKey(StoredAPIKey(secret, at: .now()))
        services.changeConsumer(APIConsumerChange(name: name, change, author: author, at: .now())) { result in
            respond(Self.response(result) { .json(NewKeyDocument(id: secret.id, key: secret.text)) })
        }
    }
}
