import Admin
import Configuration
import Model
import Posix

extension CLIInvocation {
    static func tokenCreation(_ parsed: ParsedArguments) throws(UsageError) -> CLIInvocation {
        let roles = AdminRole.allCases.map(\.rawValue).joined(separator: ", ")
        guard let text = parsed.value("--role") else { throw UsageError("tokens create needs --role: \(roles)") }
        guard let role = AdminRole(rawValue: text) else {
            throw UsageError("--role \(printable(text)) is unknown; use \(roles)")
        }
        func names(_ option: String) -> [String]? {
            parsed.value(option)?.split(separator: ",", omittingEmptySubsequences: false).map(String.init)
        }
        let request = TokenRequestDocument(
            role: role, parts: names("--part"), upstreams: names("--upstream"),
            ttlSeconds: try lifetime(ofToken: parsed))
        do {
            _ = (try request.grant(), try request.lifetime())
        } catch {
            throw UsageError("\(error.message); \(error.hint)")
        }
        return .createToken(
            try access(parsed), parsed.operands[0], request, try format(parsed), directory: parsed.value("--directory"))
    }

    private static func lifetime(ofToken parsed: ParsedArguments) throws(UsageError) -> Int? {
        guard let text = parsed.value("--expires") else { return nil }
        guard let duration = parseDuration(text) else {
            throw UsageError("--expires \(printable(text)) is not a duration such as 12h or 90d")
        }
        return Int(duration.count / Nanoseconds.seconds(1).count)
    }
}
