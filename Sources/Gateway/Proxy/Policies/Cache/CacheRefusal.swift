/// Why a response is not stored, or a request does not use the cache.
package enum CacheRefusal: Error {
    case noStore, privateResponse, setCookie, credentials, vary, noLifetime, expired, status, invalidHeader
    case tooLarge, memory, partial, backendAddress, compressorsBusy, precondition, request, ignoredQuery

    /// The `detail` parameter of `Cache-Status`.
    var detail: StaticString {
        switch self {
        case .noStore: "no-store"
        case .privateResponse: "private"
        case .setCookie: "set-cookie"
        case .credentials: "credentials"
        case .vary: "vary"
        case .noLifetime: "no-lifetime"
        case .expired: "expired"
        case .status: "status"
        case .invalidHeader: "invalid-header"
        case .tooLarge: "too-large"
        case .memory: "memory"
        case .partial: "partial"
        case .backendAddress: "backend-address"
        case .compressorsBusy: "compressors-busy"
        case .precondition: "precondition"
        case .request: "request"
        case .ignoredQuery: "ignored-query"
        }
    }
}
