import COpenSSL
import Glibc
import TLS
import Testing

/// Tests what a peer cannot bring about. `Tests/Interop/TLS/records.py` tests the protocol against other implementations.
@Suite struct TLSRecordStateTests {
    // These are the application traffic secrets of RFC 8448, section 3.
    private static let clientSecret = "9e40646ce79a7f9dc05af8889bce6552875afa0b06df0087f792ebb7c17504a5"
    private static let serverSecret = "a11af9f05531f856ad47116b45a950328204b4f44bfb6b3a4b4f1f3fcb631643"

    /// One entry makes all states of a test share their contexts.
    private final class Crypto { let cache = TLSRecordCryptoCache(capacity: 1) }
    private let crypto = Crypto()

    private func bytes(_ hex: String) -> [UInt8] {
        let digits = hex.compactMap(\.hexDigitValue)
        return stride(from: 0, to: digits.count, by: 2).map { UInt8(digits[$0] << 4 | digits[$0 + 1]) }
    }

    private func state(
        reading: (String, UInt64) = (clientSecret, 0), writing: (String, UInt64) = (serverSecret, 0),
        _ cipher: TLSRecordState.Cipher = .aes128GCM
    ) throws -> TLSRecordState {
        var encoded: [UInt8] = [4, cipher.rawValue, 14, 0, 0, 0]
        for (secret, sequence) in [reading, writing] {
            encoded += bytes(secret) + [UInt8](repeating: 0, count: 60)
            withUnsafeBytes(of: sequence.bigEndian) { encoded += $0 }
        }
        var state = try #require(encoded.withUnsafeBytes(TLSRecordState.init(decoding:)))
        let isDerived = state.deriveKeysFromSecrets(using: crypto.cache[0])
        try #require(isDerived)
        return state
    }

    private func output(_ write: (UnsafeMutableRawBufferPointer) -> Int?) -> [UInt8]? {
        var buffer = [UInt8](repeating: 0, count: 256)
        return buffer.withUnsafeMutableBytes(write).map { Array(buffer[..<$0]) }
    }

    private func seal(_ data: [UInt8], _ state: inout TLSRecordState) -> [UInt8]? {
        output { space in data.withUnsafeBytes { state.seal($0, into: space, using: crypto.cache[0]) } }
    }

    private func open(_ records: [UInt8], _ state: inout TLSRecordState) -> ([UInt8]?, TLSRecordState.Opened.End?) {
        var opened = TLSRecordState.Opened()
        let data = output { space in
            records.withUnsafeBytes { state.open($0, into: space, &opened, using: crypto.cache[0]) }
            return opened.plaintextCount
        }
        return (data, opened.end)
    }

    @Test func matchesTheRecordsOfRFC8448() throws {
        // The server's session ticket was its record 0.
        var server = try state(writing: (Self.serverSecret, 1))
        let payload = [UInt8](0..<50)
        let received = """
            1703030043 a23f7054b62c94d0affafe8228ba55cbefacea42f914aa66bcab3f2b9819a8a5b46b395bd54a9a20441e2b62974e1f5a
            6292a2977014bd1e3deae63aeebb21694915e4 1703030013 c9872760655666b74d7ff1153efd6db6d0b0e3
            """
        let sent = """
            1703030043 2e937e11ef4ac740e538ad36005fc4a46932fc3225d05f82aa1b36e30efaf97d90e6dffc602dcb501a59a8fcc49c4bf2
            e5f0a21c0047c2abf332540dd032e167c2955d
            """
        let (data, end) = open(bytes(received), &server)
        #expect(data == payload && end == .closed)
        #expect(seal(payload, &server) == bytes(sent))
        let alert = output { server.seal(.closeNotify, into: $0, using: crypto.cache[0]) }
        #expect(alert == bytes("1703030013 b58fd67166ebf599d24720cfbe7efa7a8864a9"))
    }

    @Test func updatesAGCMKeyAtItsLimit() throws {
        let last = (Self.serverSecret, UInt64(1 << 24 - 1))
        var (server, client) = try (state(writing: last), state(reading: last))
        let sent = (1...3).compactMap { seal([$0], &server) }
        #expect(sent.map(\.count) == [23, 27 + 23, 23])
        #expect(open(Array(sent.joined()), &client).0 == [1, 2, 3])
    }

    @Test func neverSealsAfterTheLastNumberAFailureOrAFatalAlert() throws {
        var exhausted = try state(writing: (Self.serverSecret, .max - 1), .chaCha20Poly1305)
        #expect(seal([1], &exhausted) != nil)
        var (overflowed, refused) = try (state(), state())
        #expect(seal([UInt8](repeating: 0, count: 256), &overflowed) == nil)
        _ = output { refused.seal(.badRecordMAC, into: $0, using: crypto.cache[0]) }
        for var state in [exhausted, overflowed, refused] {
            #expect(seal([1], &state) == nil)
            #expect(withUnsafeBytes(of: state) { $0[8..<100].allSatisfy { $0 == 0 } })
        }
    }

    @Test func continuesFromItsEncodingAndRefusesImpossibleOnes() throws {
        var original = try state(writing: (Self.serverSecret, 1 << 20))
        var encoded = [UInt8](repeating: 0, count: TLSRecordState.encodedSize)
        encoded.withUnsafeMutableBytes(original.encode)
        var copy = try #require(encoded.withUnsafeBytes(TLSRecordState.init(decoding:)))
        #expect(seal([1], &copy) == seal([1], &original))
        for index in 0..<5 {
            var changed = encoded
            changed[index] = 15
            #expect(changed.withUnsafeBytes(TLSRecordState.init(decoding:)) == nil)
        }
        #expect(encoded.dropLast().withUnsafeBytes(TLSRecordState.init(decoding:)) == nil)
        #expect(String(reflecting: [copy]) == "[tls13 aes128GCM]")
    }

    @Test func leavesRecordsToLibsslInFIPSMode() throws {
        let (library, flag) = (OSSL_LIB_CTX_new(), try #require(tmpfile()))
        defer {
            OSSL_LIB_CTX_free(library)
            fclose(flag)
        }
        func layer(kernelFlag: String) -> TLSRecordLayer {
            pwrite(fileno(flag), kernelFlag, 1, 0)
            let isFIPSMode = TLSRecordLayer.isFIPSMode(kernelFlag: "/proc/self/fd/\(fileno(flag))", library: library)
            return TLSRecordLayer(requested: "gwnode", isFIPSMode: isFIPSMode)
        }
        #expect(layer(kernelFlag: "0") == .gwnode)
        #expect(layer(kernelFlag: "1") == .libssl)
        EVP_default_properties_enable_fips(library, 1)
        #expect(layer(kernelFlag: "0") == .libssl)
    }
}
