import HTTP
import Model
import Posix
import State

extension HTTPClientResponse {
    func retryAfter(at now: WallTime) -> Nanoseconds? { retryAfter(at: now, atMost: ACMEBackoff.maximumRetryAfter) }

    var problem: ACMEProblem {
        var problem = ACMEMessages.decode(ACMEProblem.self, body) ?? ACMEProblem()
        problem.status = status
        return problem
    }
}

/// Fetches the directory of an ACME server, following redirects.
struct ACMEDirectoryRequest {
    enum Progress {
        case redirected
        case done(ACMEMessages.Directory)
        case failed(ACMEError)
    }

    private static let maxRedirects = 5

    private(set) var request: HTTPClientRequest
    private var redirects = 0

    init(_ url: HTTPURL) { request = HTTPClientRequest(.get, url) }

    mutating func receive(_ response: HTTPClientResponse, at now: WallTime) -> Progress {
        let url = request.url
        if response.status >= 400 {
            return .failed(.refused(response.problem, retryAfter: response.retryAfter(at: now)))
        }
        guard [301, 302, 303, 307, 308].contains(response.status) else {
            return ACMEMessages.decode(ACMEMessages.Directory.self, response.body).map(Progress.done)
                ?? .failed(.unexpectedResponse("no ACME directory at \(url)"))
        }
        guard redirects < Self.maxRedirects else { return .failed(.unexpectedResponse("too many redirects")) }
        guard let target = response["Location"].flatMap({ Self.resolve($0, against: url) }), target.isHTTPS else {
            return .failed(.unexpectedResponse("\(url) redirects, but not to an https URL"))
        }
        redirects += 1
        request.url = target
        return .redirected
    }

    private static func resolve(_ location: String, against base: HTTPURL) -> HTTPURL? {
        guard location.utf8.count <= ReplicatedACMEState.Limit.urlBytes else { return nil }
        if location.prefix(while: { $0 != "/" && $0 != "?" }).contains(":") { return HTTPURL(location) }
        if location.hasPrefix("//") { return HTTPURL("https:\(location)") }
        let path = base.target.prefix { $0 != "?" }
        let folder = location.hasPrefix("/") ? "" : path[...(path.lastIndex(of: "/") ?? path.startIndex)]
        return HTTPURL("https://\(base.authority)\(folder)\(location)")
    }
}
