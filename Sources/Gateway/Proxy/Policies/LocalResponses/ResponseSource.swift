import HTTP
import Model

/// The source of the response on a route that has no backend: a redirect or a fixed response.
enum ResponseSource {
    case redirect(UInt16, CompiledTemplate)
    /// A configured status and body. If the body is nil, an error status gets the built-in error body and any other
    /// status gets none.
    case fixed(UInt16, ResponseBodyTemplate?)

    /// Returns nil if the route forwards its requests to an upstream.
    init?(_ action: RouteAction, in arena: MemoryArena) {
        switch action {
        case .upstream, .split: return nil
        case .redirect(let redirect):
            self = .redirect(UInt16(redirect.status), CompiledTemplate(redirect.to, in: arena))
        case .respond(let response):
            let body = response.body.map { ResponseBodyTemplate($0, type: response.type, in: arena) }
            self = .fixed(UInt16(response.status), body)
        }
    }

    var localResponse: LocalResponse {
        switch self {
        case .redirect(let status, _): .redirected(status)
        case .fixed(let status, _): .directResponse(status)
        }
    }
}
