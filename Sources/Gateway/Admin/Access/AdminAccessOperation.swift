import Configuration
import HTTP
import Model
import Posix

/// A parsed request that concerns the admin API's own credentials.
package enum AdminAccessOperation: Sendable {
    case describeClient
    case listTokens(AdminServices.Consistency)
    case createToken(String, AdminGrant, lifetime: Nanoseconds?)
    case revokeToken(String)
}

extension ParsedAdminOperation {
    static func tokenCreation(_ request: AdminRequest, _ path: PathParameters) throws(Rejection) -> AdminAccessOperation
    {
        let name = try path.token()
        let document = try decodeBody(
            TokenRequestDocument.self, in: request,
            example: #"{"role": "configure", "parts": ["shop"], "ttlSeconds": 86400}"#)
        // A misspelled limit must not create an unlimited token.
        let keys = try decodeBody([String: IgnoredValue].self, in: request, example: "{}").keys
        if let unknown = keys.sorted().first(where: { TokenRequestDocument.CodingKeys(stringValue: $0) == nil }) {
            throw rejection(400, "unknown property \(quoted(unknown))", "use role, parts, upstreams and ttlSeconds")
        }
        do {
            return .createToken(name, try document.grant(), lifetime: try document.lifetime())
        } catch {
            throw rejection(400, error.message, error.hint)
        }
    }
}

extension ParsedAdminOperation.PathParameters {
    func token() throws(ParsedAdminOperation.Rejection) -> String {
        guard Schema<String>.isName(self["name"]) else {
            throw ParsedAdminOperation.rejection(400, "invalid token name", TokenRequestDocument.nameHint)
        }
        return self["name"]
    }
}

private struct IgnoredValue: Decodable {
    init(from decoder: any Decoder) {}
}
