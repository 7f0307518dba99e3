import HTTP
import Model
import TLS

/// A consumer or other authenticated identity in arena memory, which workers can read without reference counting.
struct CompiledAPIConsumer {
    let name: UnsafeRawBufferPointer
    /// The auth provider that asserts the name and the groups, or empty for a stored consumer.
    let provider: UnsafeRawBufferPointer
    /// The consumer's groups in the form that routes use: `group:NAME`.
    let groups: UnsafeBufferPointer<UnsafeRawBufferPointer>
    /// The field lines, such as `X-Consumer-Name`, that identify the consumer to backends.
    let identityLines: UnsafeRawBufferPointer
    let hash: UInt64
    /// The encoded password hash from the replicated state, or empty if the consumer has no password.
    let passwordHash: UnsafeRawBufferPointer
    let passwordDigest: SecretDigest

    /// Compiles an API consumer into `arena`, with the header lines that identify it to backends.
    ///
    /// - Parameter extraLines: Header lines for backends in addition to `X-Consumer-Name` and `X-Consumer-Groups`.
    init(
        _ name: String, provider: String = "", groups: [String], passwordHash: PasswordHash? = nil,
        extraLines: String = "",
        in arena: MemoryArena
    ) {
        self.name = arena.copy(name)
        self.provider = arena.copy(provider)
        self.groups = arena.copy(groups.map { arena.copy("group:\($0)") })
        // Leave group names with a comma out of `X-Consumer-Groups`, because backends would parse such a name as two
        // groups.
        let forwardableGroups = groups.filter { !$0.utf8.contains(UInt8(ascii: ",")) }.prefix(
            AuthenticatedIdentity.Limit.groups)
        let groupLine =
            forwardableGroups.isEmpty ? "" : "X-Consumer-Groups: \(forwardableGroups.joined(separator: ", "))\r\n"
        identityLines = arena.copy("X-Consumer-Name: \(name)\r\n\(groupLine)\(extraLines)")
        hash = StableHash.hash(self.name)
        self.passwordHash = arena.copy(passwordHash?.text ?? "")
        passwordDigest = SecretDigest(of: self.passwordHash)
    }

    init(_ name: String, _ consumer: APIConsumer, in arena: MemoryArena) {
        self.init(name, groups: consumer.groups, passwordHash: consumer.password, in: arena)
    }

    /// Copies what the record and the statistics of a request need.
    init(nameOf consumer: CompiledAPIConsumer, in arena: MemoryArena) {
        self.init(String(decoding: consumer.name, as: UTF8.self), groups: [], in: arena)
    }

    /// Creates the consumer for an identity that a JWT or a forward-auth server has established.
    init(_ identity: AuthenticatedIdentity, in arena: MemoryArena) {
        self.init(
            identity.name, provider: ConsumerSelector.provider(of: identity.name), groups: identity.groups,
            extraLines: identity.headerLines, in: arena)
    }
}
