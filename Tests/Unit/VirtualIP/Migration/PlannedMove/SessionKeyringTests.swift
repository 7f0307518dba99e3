import Posix
import Testing
import VirtualIP

@Suite struct SessionKeyringTests {
    private let start = Instant.zero + .seconds(100)
    private let keyring = SessionKeyring()

    private func flow(_ number: UInt8) -> TCPFlow {
        TCPFlow(local: SocketAddress("192.0.2.10:443")!, peer: SocketAddress("192.0.2.7:\(1000 + Int(number))")!)
    }

    private func secret(_ number: UInt8) -> [UInt8] { [UInt8](repeating: 0xa0 + number, count: 48 + Int(number)) }

    private func chunk(sealedFor publicKey: [UInt8]?) -> TunnelOfferChunk {
        let sessions = (1...5).map { (flow($0), MigratedTLSSession(.init(secret($0)), plaintext: [$0], unsent: [])) }
        return TunnelOfferChunk.split(
            move: 7, [], sessions: Dictionary(uniqueKeysWithValues: sessions), sealedFor: publicKey)[0]
    }

    @Test func eachSessionGetsItsKeysBack() throws {
        let chunk = chunk(sealedFor: keyring.publicKey(at: start))
        let sessions = try chunk.contents(openingWith: keyring).sessions
        for number in UInt8(1)...5 {
            #expect(!chunk.bytes.contains(secret(number)))
            #expect(sessions[flow(number)]?.keys.take { $0 } == secret(number))
            #expect(sessions[flow(number)]?.plaintext == [number])
        }
    }

    @Test func keysNeverTravelUnsealed() {
        let chunk = chunk(sealedFor: nil)
        #expect((1...5).allSatisfy { !chunk.bytes.contains(secret($0)) })
        #expect(throws: BinaryDecodingError.self) { try chunk.contents(openingWith: keyring) }
    }

    @Test func aMessageIsUselessAfterTwoRotations() throws {
        let chunk = chunk(sealedFor: keyring.publicKey(at: start))
        _ = keyring.publicKey(at: start + SessionKeyring.rotationInterval)
        #expect(try chunk.contents(openingWith: keyring).sessions.count == 5)
        _ = keyring.publicKey(at: start + SessionKeyring.rotationInterval * 2)
        #expect(throws: BinaryDecodingError.self) { try chunk.contents(openingWith: keyring) }
    }

    @Test func changedKeysAreRefused() {
        var chunk = chunk(sealedFor: keyring.publicKey(at: start))
        chunk.bytes[chunk.bytes.count - 1] ^= 1
        #expect(throws: BinaryDecodingError.self) { try chunk.contents(openingWith: keyring) }
    }
}
