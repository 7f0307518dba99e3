import HTTP
import Model
import Posix
import TLS

/// A configuration that is compiled and indexed once, so that the time to explain a request does not grow with its
/// number of routes.
final class ExplainedGateway {
    let configuration: GatewayConfiguration
    let routes: [Route]
    let consumers: APIConsumerDirectory
    let tlsServers: [String: TLSServerContext]
    let hostsOfLostCertificates: [String: CertifiedHosts]
    let upstreams: [String: Upstream]
    let rateLimits: [String: RateLimit]
    let tracing: CompiledTracingPolicy
    private(set) lazy var matcher: StandaloneRouteMatcher = StandaloneRouteMatcher(
        routes, rateLimits: configuration.rateLimits, providers: configuration.authProviders,
        grants: configuration.partGrants)
    private(set) lazy var nearMiss: RouteNearMiss = RouteNearMiss(routes, providers: configuration.authProviders)
    /// The index in `routes` at which each file starts.
    private var fileStarts: [String: Int] = [:]

    init(
        _ configuration: GatewayConfiguration, consumers: APIConsumerDirectory = .none,
        tlsServers: [String: TLSServerContext] = [:], hostsOfLostCertificates: [String: CertifiedHosts] = [:]
    ) {
        self.configuration = configuration
        self.consumers = consumers
        self.tlsServers = tlsServers
        self.hostsOfLostCertificates = hostsOfLostCertificates
        routes = configuration.routes
        upstreams = Dictionary(configuration.upstreams.map { ($0.name, $0) }) { first, _ in first }
        rateLimits = Dictionary(configuration.rateLimits.map { ($0.name, $0) }) { first, _ in first }
        tracing = CompiledTracingPolicy(configuration.tracing)
        var start: Int = 0
        for file in configuration.routesByFile {
            fileStarts[file.name] = start
            start += file.routes.count
        }
    }

    deinit { tracing.deallocate() }

    func indexInFile(ofRoute index: Int) -> Int { index - fileStarts[routes[index].part ?? PartName.main, default: 0] }

    /// - Parameter usableBackends: Returns the addresses of the named upstream's backends that currently accept
    ///   requests.
    func explain(_ request: RequestToExplain, usableBackends: (String) -> [String]) throws(RequestToExplainError)
        -> Explanation
    {
        if let document = try ExplanationDocument.ofTCPConnection(request, in: self, usableBackends: usableBackends) {
            let isClientKnown: Bool = request.identity != nil || request.certificate != nil
            return Explanation(
                document: document, doubt: isClientKnown ? "identities are checked only for HTTP requests" : nil)
        }
        return RequestRoutingExplainer(try parse(request), as: request, in: self, usableBackends: usableBackends)
            .explanation
    }

    func parse(_ request: RequestToExplain) throws(RequestToExplainError) -> SyntheticRequest {
        try SyntheticRequest(
            method: request.method, url: request.url, headers: request.headers,
            limits: configuration.clients.limits.head)
    }

    /// Without a cluster, every backend counts as usable.
    func explainWithoutCluster(_ request: RequestToExplain) throws(RequestToExplainError) -> Explanation {
        try explain(request) { name in
            upstreams[name].map { $0.backends.map(\.address.description) + $0.discoveredEntries } ?? []
        }
    }

    /// Explains a request that the parser rejects with `error`, before any route is chosen.
    func explainRejection(of request: RequestToExplain, with error: HTTPError) throws(RequestToExplainError)
        -> Explanation
    {
        // A valid request to the same origin shows whether a listener would read the request at all.
        let scheme: Substring = request.url.prefix { $0 != "/" }
        let authority: Substring = request.url.dropFirst(scheme.count + 2).prefix { !"/?#".contains($0) }
        var valid: RequestToExplain = RequestToExplain(
            method: "GET", url: "\(scheme)//\(authority)/", headers: [], client: request.client)
        (valid.certificate, valid.assumesValidCredentials) = (request.certificate, request.assumesValidCredentials)
        let connection: Explanation = try explainWithoutCluster(valid)
        var document: ExplanationDocument = ExplanationDocument()
        document.steps = connection.document.steps.filter { $0.step == "listener" }
        document.record("checks", "\(error.reason)")
        document.status = Int(error.status)
        return Explanation(document: document, doubt: connection.doubt)
    }
}

/// What the gateway would do with a request: the document for users, and what `gwnode test` must know besides.
struct Explanation {
    /// How a split has chosen `document.upstream`.
    struct Split {
        enum Basis {
            case address, cookie, chance
        }

        let basis: Basis
        /// The upstreams whose weight is not zero.
        let upstreams: [String]
    }

    var document: ExplanationDocument = ExplanationDocument()
    /// Why the document is not about the request as it was described, so that no test may rely on it.
    var doubt: String?
    var route: Route?
    var split: Split?
    /// Nil if no listener takes the request as HTTP.
    var response: PredictedResponse?
}

extension ExplanationDocument {
    /// Explains `request` by the configuration alone, with no stored consumers and all backends up.
    package init(withoutCluster request: RequestToExplain, in configuration: GatewayConfiguration)
        throws(RequestToExplainError)
    {
        self = try ExplainedGateway(configuration).explainWithoutCluster(request).document
    }
}
