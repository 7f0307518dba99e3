import Admin
import Model
import Posix
import Proxy
import State
import TLS
import Testing
import VirtualIP

/// Reads samples of the formats of feature level 3. The changes, the backup and the checkpoint are from one node.
@Suite struct ThirdLevelSampleTests {
    private static let samples = Dictionary(grouping: ReleasedFiles.samples(of: "ffbff27"), by: \.kind)
        .mapValues { $0.map(\.bytes) }

    private func sample(_ kind: String) throws -> [UInt8] { try #require(Self.samples[kind]?.first) }

    @Test(arguments: samples.keys.sorted().filter { !["session", "sign-in", "request-query"].contains($0) })
    func samplesRoundTripByteForByte(kind: String) throws {
        for bytes in Self.samples[kind] ?? [] { #expect(try Self.encodeAgain(bytes, as: kind) == bytes) }
    }

    private static func encodeAgain(_ bytes: [UInt8], as kind: String) throws -> [UInt8]? {
        switch kind {
        case "backup": return try SnapshotArchive(decoding: bytes).encoded()
        case "checkpoint": return try RateLimitCheckpoint(decoding: bytes).encoded()
        case "rate-limits": return try RateLimitSyncMessage(decoding: bytes).encoded()
        case "join-request": return try JoinRequest(decoding: bytes).encoded()
        case "join-response": return try JoinResponse(decoding: bytes).encoded()
        case "upgraded-tunnel": return MigratedTunnel.encode(try MigratedTunnel.read(bytes, [-1, -1]))
        case "guarded-tunnel":
            var (reader, writer) = (BinaryReader(bytes), BinaryWriter())
            writer.write(try reader.read(GuardedTunnel.self))
            return writer.bytes
        default: return try ReleasedFormatTests.formats[kind]?(bytes)
        }
    }

    @Test func theChangesLeadToTheBackupWhoseSecretsOpen() throws {
        var state = ReplicatedState()
        for bytes in Self.samples["change"] ?? [] { _ = state.apply(try ReplicatedState.Change(decoding: bytes)) }
        let backup = try SnapshotArchive(decoding: sample("backup"))
        #expect(state.encoded() == backup.state)
        #expect(try ReplicatedState(decoding: backup.state).encoded() == backup.state)
        let keys = try #require(try backup.encryptionKeys?.open(passphrase: "a frozen sample"))
        let secret = try #require(state.cluster.secrets.values["chat"]).value
        #expect(
            keys.compactMap { $0.open(secret, for: StoredSecret.sealingContext("chat")) } == [Array("open sesame".utf8)]
        )
    }

    @Test func tunnelsKeepTheirMeaning() throws {
        guard case .tunnels(let chunk) = try ConnectionMigrationMessage(decoding: sample("note")) else {
            Issue.record("the first note is not a chunk of tunnels")
            return
        }
        let images = try chunk.contents().tunnels
        #expect(TunnelOfferChunk.split(move: 7, images) == [chunk])
        #expect(try OrphanConnectionList(decoding: sample("legacy")).tunnels == images)
        let image = try #require(images.first)
        #expect(image.client.unacknowledged == Array("row".utf8) && image.client.sendSequence == 300)
        #expect(image.backend.hasReceivedFIN && !image.backend.hasSentFIN)
        let record = try #require(ConnectionRebuildRecordBatch(decoding: sample("records")).records.first?.tunnel)
        #expect(record.backendFlow == image.backend.flow && record.origin == image.origin)
        #expect(record.offsets.toBackend == 4900 && record.client.receiveSequence == 100)
    }

    /// The order of JSON keys is arbitrary.
    @Test func requestQueriesKeepTheirKeys() throws {
        for bytes in try #require(Self.samples["request-query"]) {
            #expect(RequestQueryMessage(decoding: bytes)?.encoded().sorted() == bytes.sorted())
        }
    }

    @Test func sessionsAndSignInsOpen() throws {
        var settings = OIDCSettings(issuer: "https://id.example.org", clientID: "gateway")
        settings.sessionKey.value = SealingKey(bytes: Array(0..<32))
        let sealer = try #require(SignInSealer(provider: "staff", settings))
        let (cookie, state) = (try sample("session"), try sample("sign-in"))
        let session = sealer.open(SignInSession.self, cookie, for: .session(host: "example.org", isSecure: true))
        #expect(session?.identity.name == "staff/anna" && session?.identity.groups == ["ops"])
        #expect(session?.signOutSerial == 2)
        let attempt = sealer.open(SignInAttempt.self, state, for: .attempt(origin: "https://example.org"))
        #expect(attempt?.target == "/a?b" && attempt?.verifier == "verifier")
    }
}
