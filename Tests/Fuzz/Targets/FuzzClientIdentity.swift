import Glibc
import HTTP
import Model
import Posix
import Proxy
import TLS

/// Fuzzes a rule for client certificates, and what a migrating connection carries about its client.
func fuzzClientIdentity(_ input: [UInt8]) {
    if let pattern = SubjectPattern(String(decoding: input, as: UTF8.self)) {
        check((pattern.description == "*") == (input == Array("*".utf8)), "a rule admits every certificate")
    }
    input.withUnsafeBytes { bytes in
        let identity = ClientIdentity(bytes)
        let lines = [
            identity.subject, identity.certificate, identity.chain, identity.issuer, identity.alternativeNames,
        ]
        check((lines + [identity.verifiedChain]).joined(separator: [.lineFeed]).starts(with: input), "bytes are lost")
        check(!unrelatedAuthority.trusts(identity.verifiedChain), "a chain of another CA is trusted")
    }
    if let admission = try? Admission(decoding: input) {
        check((try? Admission(decoding: admission.encoded())) == admission, "an admission changes when it is passed on")
    }
}

private let unrelatedAuthority: ClientCABundle = {
    let path = "/tmp/gwnode-fuzz-\(UInt64.random(in: 0 ... .max)).crt"
    defer { unlink(path) }
    do {
        try replaceFile(path, with: CertificateAuthority.generate(name: "fuzz", days: nil).authority.certificate.pem)
        return try ClientCABundle(path)
    } catch { fatalError("\(error)") }
}()
