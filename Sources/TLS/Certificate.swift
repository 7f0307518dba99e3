import COpenSSL
import Posix

/// The structure is opaque since OpenSSL 4, so Swift's type for a pointer to it depends on the version.
typealias ASN1StringPointer = gw_asn1_string_pointer

public final class Certificate {
    let raw: OpaquePointer

    init(owning raw: OpaquePointer) { self.raw = raw }

    deinit { X509_free(raw) }

    /// The URI entries of the certificate's subjectAltName extension.
    public var uris: [String] { alternativeNames(ofType: GEN_URI) }

    func alternativeNames(ofType type: Int32) -> [String] { collectStrings { gw_for_each_alt_name(raw, type, $0, $1) } }

    /// The host names that the certificate covers: the DNS entries of its subjectAltName extension, or its common name
    /// if there are none.
    public var serverNames: [String] { collectStrings { gw_for_each_dns_name(raw, $0, $1) } }

    private typealias Visitor =
        @convention(c) (UnsafePointer<UInt8>?, Int32, UnsafeMutableRawPointer?) -> Void

    private func collectStrings(_ forEach: (@escaping Visitor, UnsafeMutableRawPointer) -> Void) -> [String] {
        var texts: [String] = []
        withUnsafeMutablePointer(to: &texts) { list in
            forEach(
                { bytes, count, list in
                    guard let bytes, let list else { return }
                    let text = String(decoding: UnsafeBufferPointer(start: bytes, count: Int(count)), as: UTF8.self)
                    list.assumingMemoryBound(to: [String].self).pointee.append(text)
                }, list)
        }
        return texts
    }

    /// The time at which the certificate expires, in seconds since the Unix epoch.
    public var notAfterSeconds: Int { Self.seconds(X509_get0_notAfter(raw)) }

    /// The time at which the certificate becomes valid, in seconds since the Unix epoch.
    var notBeforeSeconds: Int { Self.seconds(X509_get0_notBefore(raw)) }

    static func seconds(_ asn1Time: ASN1StringPointer?) -> Int {
        // In whole-module builds, the initializer of `tm` belongs to a C module that this one cannot import.
        withUnsafeTemporaryAllocation(of: tm.self, capacity: 1) { time in
            ASN1_TIME_to_tm(asn1Time, time.baseAddress) == 1 ? timegm(time.baseAddress) : 0
        }
    }

    public var pem: [UInt8] { MemoryBIO.bytes { PEM_write_bio_X509($0, raw) } }

    /// The issuer's key identifier and the content of the DER-encoded serial number, which identify the certificate to
    /// an ACME server (RFC 9773 section 4.1). Nil if the certificate has no authority key identifier.
    public var issuerKeyAndSerial: (issuerKey: [UInt8], serial: [UInt8])? {
        func bytes(_ text: ASN1StringPointer) -> [UInt8] {
            Array(UnsafeBufferPointer(start: ASN1_STRING_get0_data(text), count: Int(ASN1_STRING_length(text))))
        }
        defer { ERR_clear_error() }
        guard let key = X509_get0_authority_key_id(raw), let number = X509_get0_serialNumber(raw) else { return nil }
        let magnitude = bytes(number)
        return (bytes(key), (magnitude.first ?? 0x80) >= 0x80 ? [0] + magnitude : magnitude)
    }

    /// Parses the certificates of a PEM file in order, up to the first one that is malformed. Throws if there is no
    /// valid certificate at the start.
    public static func readAll(_ pem: [UInt8]) throws(TLSError) -> [Certificate] {
        let (all, parseError) = scan(pem)
        if !all.isEmpty { return all }
        throw PEMDiagnostics.diagnose(in: pem, expected: .certificate) ?? parseError
            ?? TLSError("not a PEM certificate")
    }

    /// Returns the error at which `readAll` stops early, or nil if every certificate in the PEM text can be parsed.
    public static func parseError(in pem: [UInt8]) -> TLSError? { scan(pem).parseError }

    private static func scan(_ pem: [UInt8]) -> (certificates: [Certificate], parseError: TLSError?) {
        var all: [Certificate] = []
        ERR_clear_error()
        MemoryBIO.reading(pem) { bio in
            while let raw = PEM_read_bio_X509(bio, nil, nil, nil) { all.append(Certificate(owning: raw)) }
        }
        let reachedEnd = gw_is_end_of_pem(ERR_peek_last_error()) == 1
        let parseError = TLSError.fromErrorQueue("cannot read certificate \(all.count + 1) in the file")
        return (all, reachedEnd ? nil : parseError)
    }
}

public final class PrivateKey {
    let raw: OpaquePointer

    init(owning raw: OpaquePointer) { self.raw = raw }

    deinit { EVP_PKEY_free(raw) }

    /// Generates a new key on the curve P-256.
    public static func generate() throws(TLSError) -> PrivateKey {
        guard let raw = gw_generate_key() else { throw .fromErrorQueue("cannot create a key") }
        return PrivateKey(owning: raw)
    }

    /// The private key in PEM, without a passphrase.
    public var pem: [UInt8] { MemoryBIO.bytes { PEM_write_bio_PrivateKey($0, raw, nil, nil, 0, nil, nil) } }

    public static func read(_ pem: [UInt8]) throws(TLSError) -> PrivateKey {
        // The callback refuses to supply a passphrase. Without it, OpenSSL would prompt for one on the terminal.
        let raw = MemoryBIO.reading(pem) { PEM_read_bio_PrivateKey($0, nil, { _, _, _, _ in -1 }, nil) }
        guard let raw else {
            let openSSLError = TLSError.fromErrorQueue("not a PEM private key")
            throw PEMDiagnostics.diagnose(in: pem, expected: .key) ?? openSSLError
        }
        return PrivateKey(owning: raw)
    }
}

enum MemoryBIO {
    static func bytes(_ write: (OpaquePointer) -> Int32) -> [UInt8] {
        let bio = BIO_new(BIO_s_mem())!
        defer { BIO_free(bio) }
        guard write(bio) == 1 else { return [] }
        var start: UnsafePointer<UInt8>?
        let count = gw_bio_contents(bio, &start)
        return Array(UnsafeBufferPointer(start: start, count: count))
    }

    static func reading<Value>(_ pem: [UInt8], _ body: (OpaquePointer) -> Value) -> Value {
        separatingBlocks(of: pem).withUnsafeBytes { bytes in
            let bio = BIO_new_mem_buf(bytes.baseAddress, Int32(clamping: bytes.count))!
            defer { BIO_free(bio) }
            return body(bio)
        }
    }

    /// Restores the line break that is missing if files without a final one were concatenated. The result ends with a
    /// line break, so it is never empty.
    private static func separatingBlocks(of pem: [UInt8]) -> [UInt8] {
        let (joint, dashes) = (Array("----------BEGIN ".utf8), 5)
        var (result, start, index): ([UInt8], Int, Int) = ([], 0, 0)
        while index < pem.count {
            if pem[index] == joint[0], pem[index...].starts(with: joint) {
                result += Array(pem[start..<index + dashes]) + [0x0a]
                start = index + dashes
            }
            index += 1
        }
        return result + Array(pem[start...]) + [0x0a]
    }
}
