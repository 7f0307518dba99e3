import Configuration
import Model
import Posix
import State
import TLS

/// A parsed request about secrets, stored certificates or the encryption key.
package enum SecretOperation: Sendable {
    case listSecrets(AdminServices.Consistency)
    case listCertificates(AdminServices.Consistency)
    case describeKey(AdminServices.Consistency)
    case edit(SecretEdit)
    case rotateKey
    case exportSnapshot(passphrase: String, AdminServices.Consistency)
}

/// An operator's change, whose confidential part is not sealed yet.
package enum SecretEdit: Sendable {
    case setSecret(String, value: String)
    case removeSecret(String)
    case setCertificate(String, CertificateBundle)
    case removeCertificate(String)
    /// Swaps a certificate with the version that it has replaced.
    case restoreCertificate(String)
    /// Has the ACME certificate of this name ordered again.
    case renewCertificate(String)
}

extension ParsedAdminOperation {
    static func secret(_ request: AdminRequest, _ path: PathParameters) throws(Rejection) -> SecretEdit {
        let name = try path.name(of: "secret")
        let value = try decodeBody(SecretDocument.self, in: request, example: "{\"value\": \"…\"}").value
        let limit = ReplicatedSecrets.Limit.valueBytes
        guard 1...limit ~= value.utf8.count else { throw rejection(400, "invalid value", "use 1 to \(limit) bytes") }
        return .setSecret(name, value: value)
    }

    static func certificate(_ request: AdminRequest, _ path: PathParameters) throws(Rejection) -> SecretEdit {
        let name = try path.name(of: "certificate")
        let pem = try decodeBody(CertificateBundleDocument.self, in: request, example: "{\"pem\": \"…\"}").pem
        let limit = ReplicatedSecrets.Limit.chainBytes
        guard pem.utf8.count <= 2 * limit else {
            throw rejection(400, "the certificate is too large", "use a chain of at most \(limit) bytes")
        }
        do throws(TLSError) { return .setCertificate(name, try CertificateBundle(pem: Array(pem.utf8))) } catch {
            throw rejection(400, "\(error)", "send the certificate, its intermediates and its private key in PEM")
        }
    }

    static func snapshotExport(_ request: AdminRequest) throws(Rejection) -> SecretOperation {
        let document = try decodeBody(PassphraseRequest.self, in: request, example: "{\"passphrase\": \"…\"}")
        let length = PassphraseSealedKeys.passphraseLength
        guard length.contains(document.passphrase.unicodeScalars.count) else {
            throw rejection(400, "invalid passphrase", "use \(length.lowerBound) to \(length.upperBound) characters")
        }
        return .exportSnapshot(passphrase: document.passphrase, try consistency(request))
    }
}

extension ParsedAdminOperation.PathParameters {
    func name(of parameter: String) throws(ParsedAdminOperation.Rejection) -> String {
        guard Schema<String>.isName(self[parameter]) else {
            throw ParsedAdminOperation.rejection(
                400, "invalid \(parameter) name",
                "use 1 to 64 letters, digits, `-`, `_` or `.`, the first a letter or digit")
        }
        return self[parameter]
    }
}
