import COpenSSL
import Glibc
import Posix

/// The code that protects the records of a client's connection after the handshake.
public enum TLSRecordLayer: String, CaseIterable, Sendable {
    case gwnode
    case libssl

    private static let environmentVariable = "GWNODE_TLS_RECORDS"

    public static let forThisMachine = TLSRecordLayer(
        requested: getenv(environmentVariable).map { String(cString: $0) },
        isFIPSMode: isFIPSMode(kernelFlag: "/proc/sys/crypto/fips_enabled", library: nil))

    /// FIPS 140 requires that keys are derived, and the nonces of GCM are made, inside the validated module.
    package init(requested: String?, isFIPSMode: Bool) {
        let choice = requested.flatMap(Self.init(rawValue:))
        if let requested, choice == nil {
            Log.warning("\(Self.environmentVariable)=\(requested) is not a record layer; use gwnode or libssl")
        }
        if isFIPSMode {
            Log.info("tls: libssl protects all records in FIPS mode, so TLS connections cannot move to another node")
        }
        self = isFIPSMode ? .libssl : choice ?? .gwnode
    }

    /// `library` is an `OSSL_LIB_CTX`, or nil for the default one.
    package static func isFIPSMode(kernelFlag path: String, library: OpaquePointer?) -> Bool {
        if EVP_default_properties_is_fips_enabled(library) == 1 || OSSL_PROVIDER_available(library, "fips") == 1 {
            return true
        }
        guard let file = fopen(path, "re") else { return false }
        defer { fclose(file) }
        return fgetc(file) == Int32(UInt8(ascii: "1"))
    }
}
