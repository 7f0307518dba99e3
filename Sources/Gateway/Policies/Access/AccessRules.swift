import Posix
import Synchronization

/// The authentication and authorization rules of a route: which credentials it accepts and which consumers may use it.
struct AccessRules {
    static let maximumMethods = 8
    static let consumerHeaders = ["X-Consumer-Name", "X-Consumer-Groups"]
    private static let longestKey = 512
    /// At most this many candidate API keys in one request are looked up.
    private static let mostKeys = 4

    /// Consumer names, and groups as `group:NAME`. An empty list allows every consumer.
    private let allowed: UnsafeBufferPointer<UnsafeRawBufferPointer>
    /// The header fields from which backends learn the consumer's identity. Clients must not be able to set them.
    let statements: FieldNameSet
    /// Whether API keys are accepted in the conventional fields: `apikey`, `X-API-Key` and `Authorization: Bearer`.
    private let takesKeys: Bool
    /// The names of additional header fields that carry API keys, as configured by the route's auth providers.
    private let keyFields: UnsafeBufferPointer<UnsafeRawBufferPointer>
    let takesPasswords: Bool
    /// The route's JWT issuers. The references are unretained because the routing table keeps the issuers alive.
    let issuers: UnsafeBufferPointer<Unmanaged<JWTIssuer>>
    private let epochs: UnsafeBufferPointer<UnsafeMutablePointer<Atomic<UInt64>>>
    /// The external authentication server that decides if no other credential identifies the client.
    let forward: UnsafePointer<ForwardAuthRules>?
    /// The complete `WWW-Authenticate` field lines for a 401 response.
    let challenge: UnsafeRawBufferPointer
    /// The `WWW-Authenticate` field lines for a client that presented an invalid bearer token (RFC 6750 section 3).
    let tokenChallenge: UnsafeRawBufferPointer

    /// - Parameters:
    ///   - providers: All configured auth providers, not only those of this route.
    ///   - issuers: The JWT issuers, by auth provider name.
    ///   - forwardTarget: The index of the forward-auth upstream in `RoutingTable.targets`.
    init(
        _ behavior: RouteBehavior, _ providers: [AuthProvider], _ issuers: [String: JWTIssuer],
        forwardTarget: Int32, in memory: MemoryArena
    ) {
        allowed = memory.copy(behavior.consumers.map { memory.copy($0) })
        takesKeys = behavior.auth.contains(.key)
        takesPasswords = behavior.auth.contains(.basic)
        let own = providers.filter { behavior.auth.contains(.provider($0.name)) }
        var headers: [String] = []
        var forward: UnsafePointer<ForwardAuthRules>?
        for provider in own {
            switch provider.kind {
            case .key(let header): headers.append(header)
            case .token: break
            case .forward(let settings):
                forward = memory.copy(
                    ForwardAuthRules(settings, name: provider.name, target: forwardTarget, in: memory))
            }
        }
        self.forward = forward
        statements = FieldNameSet(
            Self.consumerHeaders + own.flatMap(\.identityHeaders) + behavior.foreignIdentityHeaders(of: providers),
            in: memory)
        keyFields = memory.copy(headers.map { memory.copy($0) })
        let ownIssuers = own.compactMap { issuers[$0.name] }
        self.issuers = memory.copy(ownIssuers.map { Unmanaged.passUnretained($0) })
        epochs = memory.copy(ownIssuers.map(\.epoch))
        var challenges = headers.map { "ApiKey realm=\"gwnode\", header=\"\($0)\"" }
        if takesPasswords { challenges.insert("Basic realm=\"gwnode\", charset=\"UTF-8\"", at: 0) }
        let hasTokens = takesKeys || !ownIssuers.isEmpty || forward != nil
        let bearer = "Bearer realm=\"gwnode\""
        let lines = (hasTokens ? [bearer] : []) + challenges
        challenge = memory.copy(lines.map { "WWW-Authenticate: \($0)\r\n" }.joined())
        let tokenLines = ["\(bearer), error=\"invalid_token\""] + challenges
        tokenChallenge = memory.copy(tokenLines.map { "WWW-Authenticate: \($0)\r\n" }.joined())
    }

    /// The lowercase names of the header fields that may carry a credential.
    var credentialHeaders: [[UInt8]] {
        ["authorization", "apikey", "x-api-key"].map { Array($0.utf8) } + keyFields.map { $0.map(\.lowercased) }
    }

    /// Returns the request's bearer token and the index of the `Authorization` field that carries it.
    func token(
        in head: RequestHead, _ source: UnsafeRawBufferPointer, _ fields: borrowing FieldTable
    ) -> (field: Int, text: UnsafeRawBufferPointer)? {
        for index in 0..<head.fieldCount where source.equals(fields[index].name, "authorization") {
            guard let text = source.credentials(in: fields[index].value, behind: "bearer "),
                1...JWT.longest ~= text.count
            else { continue }
            return (index, text)
        }
        return nil
    }

    /// Whether `epoch` is the current epoch of one of the route's JWT issuers, so that a token verified in it is still
    /// valid.
    func believes(_ epoch: UInt64) -> Bool { epochs.contains { $0.pointee.load(ordering: .acquiring) == epoch } }

    /// Returns the consumer whose API key the request carries, and drops the field with the key so that it is not
    /// forwarded.
    func consumer(
        of head: RequestHead, _ source: UnsafeRawBufferPointer, _ fields: borrowing FieldTable,
        among consumers: ConsumerIndex
    ) -> UnsafePointer<CompiledConsumer>? {
        guard takesKeys || !keyFields.isEmpty else { return nil }
        var keys = 0
        for index in 0..<head.fieldCount {
            guard let key = key(in: fields[index], source), 1...Self.longestKey ~= key.count else { continue }
            keys += 1
            if keys > Self.mostKeys { return nil }
            guard let consumer = consumers.consumer(showing: key) else { continue }
            fields.drop(index)
            return consumer
        }
        return nil
    }

    private func key(in field: HeaderField, _ source: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer? {
        for name in keyFields where name.count == Int(field.name.count) && source.equals(field.name, name) {
            return UnsafeRawBufferPointer(rebasing: source[field.value.range])
        }
        guard takesKeys else { return nil }
        switch field.name.count {
        case 6 where source.equals(field.name, "apikey"), 9 where source.equals(field.name, "x-api-key"):
            return UnsafeRawBufferPointer(rebasing: source[field.value.range])
        case 13 where source.equals(field.name, "authorization"):
            return source.credentials(in: field.value, behind: "bearer ")
        case _: return nil
        }
    }

    func admit(_ consumer: UnsafePointer<CompiledConsumer>) -> Bool {
        if allowed.isEmpty { return true }
        return allowed.contains { one in
            one.isExactly(consumer.pointee.name) || consumer.pointee.groups.contains { one.isExactly($0) }
        }
    }

    /// Adds the fields that tell the backend who the consumer is, and drops any that the client sent, in whatever
    /// spelling.
    func introduce(
        _ consumer: UnsafePointer<CompiledConsumer>, of head: RequestHead, _ source: UnsafeRawBufferPointer,
        _ fields: borrowing FieldTable, to edits: inout RequestEdits
    ) {
        statements.drop(from: fields, count: head.fieldCount, of: source)
        edits.lines.add(consumer.pointee.lines)
    }
}

extension UnsafeRawBufferPointer {
    /// Returns the part of an `Authorization` value after `scheme`, which includes the trailing space, or nil for
    /// another scheme.
    func credentials(in value: ByteSlice, behind scheme: StaticString) -> UnsafeRawBufferPointer? {
        let start = ByteSlice(offset: value.start, count: Swift.min(Int(value.count), scheme.utf8CodeUnitCount))
        guard equals(start, scheme) else { return nil }
        return UnsafeRawBufferPointer(rebasing: self[start.end..<value.end])
    }
}
