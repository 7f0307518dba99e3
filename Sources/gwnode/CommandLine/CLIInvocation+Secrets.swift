import Admin
import Configuration
import Node
import Posix

/// A parsed command about secrets, stored certificates or the encryption key.
package enum SecretInvocation: Equatable, Sendable {
    case listSecrets(AdminClientOptions, OutputFormat, AdminServices.Consistency)
    case setSecret(AdminClientOptions, String, file: String)
    case removeSecret(AdminClientOptions, String)
    case listCertificates(AdminClientOptions, OutputFormat, AdminServices.Consistency)
    case addCertificate(AdminClientOptions, String, files: [String])
    case removeCertificate(AdminClientOptions, String)
    case showKey(AdminClientOptions, OutputFormat, AdminServices.Consistency)
    case rotateKey(AdminClientOptions)
    case importKey(file: String, configPath: String)
}

extension CLIInvocation {
    /// Returns the name of a secret or a certificate. An invalid one is not quoted, because it may be a misplaced value.
    static func storedName(_ parsed: ParsedArguments) throws(UsageError) -> String {
        guard Schema<String>.isName(parsed.operands[0]) else {
            throw UsageError("NAME must be 1 to 64 letters, digits, `-`, `_` or `.`, the first a letter or digit")
        }
        return parsed.operands[0]
    }

    static func secretUpdate(_ parsed: ParsedArguments) throws(UsageError) -> SecretInvocation {
        guard parsed.operands.count == 1 else {
            throw UsageError("other users can see a command line; pipe the value in, use --file, or type it when asked")
        }
        let file = parsed.value("--file") ?? CommandLineFileIO.standardStream
        return .setSecret(try access(parsed), try storedName(parsed), file: file)
    }
}
