import Configuration
import HTTP
import Model
import Posix
import State

extension AdminHandler {
    func listRoutes(
        of part: String?, _ consistency: AdminServices.Consistency,
        _ respond: @escaping @Sendable (AdminResponse) -> Void
    ) {
        withState(consistency, respond) { [services] state throws(Rejection) in
            var routes: [Route] = []
            if state.configuration != nil {
                let files = try Self.activeFiles(state, services)
                if let part, files[part] == nil { throw ConfigurationHistory.unknownPart(part) }
                routes = (part.flatMap { files[$0]?.loaded.value } ?? files.merged).routes
            }
            let requests = Dictionary(services.metrics().routes.map { ($0.label, $0.stats.requestCount) }) { $1 }
            let traffic = Dictionary(services.live().live.routes.map { ($0.name, $0) }) { $1 }
            let entries = routes.map { RoutesDocument.Entry($0, requests: requests, traffic: traffic) }
            return .json(RoutesDocument(revision: state.revision.number, routes: entries))
        }
    }

    /// Passes the merged files in force to `makeResponse`, or nil if none have been applied.
    func withConfiguration(
        _ consistency: AdminServices.Consistency, _ respond: @escaping @Sendable (AdminResponse) -> Void,
        _ makeResponse: @escaping @Sendable (GatewayConfiguration?) -> AdminResponse
    ) {
        withState(consistency, respond) { [services] state throws(Rejection) in
            if state.configuration == nil { return makeResponse(nil) }
            return makeResponse(try Self.activeFiles(state, services).merged)
        }
    }

    /// Explains how `request` would be routed, given the backends that are currently usable.
    ///
    /// - Parameters:
    ///   - files: The files to assume in place of those in force.
    ///   - part: The part that must get the request, if the client has named one.
    func explain(
        _ request: RequestToExplain, with files: [ConfigurationFile], in part: String?, for principal: AdminPrincipal,
        _ consistency: AdminServices.Consistency, _ respond: @escaping @Sendable (AdminResponse) -> Void
    ) {
        let confinement = principal.grant.parts == nil ? nil : part
        var request: RequestToExplain = request
        // A token that is limited to parts must not learn the groups of stored consumers.
        if confinement != nil, request.identity?.groups == nil { request.identity?.groups = [] }
        services.status(consistency) { [services, request] status in
            withState(consistency, respond) { state throws(Rejection) in
                let upstreams: [StatusDocument.Upstream]
                switch status {
                case .success(let status): upstreams = status.upstreams
                case .failure(let failure): return Self.response(failure)
                }
                let configuration = try Self.configuration(with: files, needsGrant: confinement != nil, state, services)
                let result = services.explain(request, configuration, state.consumers) { name in
                    let uploaded = files.contains { $0.name == PartName.owner(of: name) }
                    return Self.usableBackends(
                        known: upstreams.first { $0.name == name }?.backends ?? [],
                        uploaded: uploaded ? configuration.upstreams.first { $0.name == name } : nil)
                }
                return Self.response(to: result, confinedTo: confinement).markedUnchanged()
            }
        }
    }

    static func activeFiles(_ state: ClusterState, _ services: any AdminServices) throws(Rejection)
        -> AssembledConfiguration
    {
        guard state.configuration != nil,
            let files = try? AssembledConfiguration(
                ConfigurationFile.stored(state.sources), reusing: services.servedFiles())
        else {
            throw ParsedAdminOperation.rejection(
                409, "there is no active configuration that this version of gwnode can read",
                "apply one, or query a node that runs the newest version")
        }
        return files
    }

    private static func configuration(
        with files: [ConfigurationFile], needsGrant: Bool, _ state: ClusterState, _ services: any AdminServices
    ) throws(Rejection) -> GatewayConfiguration {
        if files.isEmpty { return try activeFiles(state, services).merged }
        var upload = ConfigurationUpload(files: files, author: "")
        upload.needsGrant = needsGrant
        upload.base(on: state)
        do throws(AdminError) {
            return try ConfigurationProposal(upload, reusing: services.servedFiles()).assembled.merged
        } catch { throw Rejection(response: response(error)) }
    }

    /// A backend that only an uploaded file has counts as usable, as it would until its first health check.
    private static func usableBackends(known: [StatusDocument.Backend], uploaded: Upstream?) -> [String] {
        let usable = known.filter { $0.isUsable && $0.selected != false }.map(\.address)
        guard let configured = uploaded?.backends.map(\.address.description), !configured.isEmpty else { return usable }
        let unusable = Set(known.map(\.address)).subtracting(usable)
        return configured.filter { !unusable.contains($0) }
    }

    private static func response(
        to result: Result<ExplanationDocument, RequestToExplainError>, confinedTo part: String?
    ) -> AdminResponse {
        switch result {
        case .success(var document):
            guard let part else { return .json(document) }
            guard document.part == part else {
                return .problem(
                    404, "no route of part \(part) gets this request", hint: "see `gwnode routes --part \(part)`")
            }
            for index in document.steps.indices where document.steps[index].step == "readings" {
                // The full text names the other route, which may be in another file.
                document.steps[index].decision =
                    "a backend could read the path as that of a route with other access rules"
            }
            return .json(document)
        case .failure(.invalidURL(let text)):
            return .problem(400, "\(text) is not a valid URL", hint: "write it like https://example.org/api")
        case .failure(.invalidRequest(let error)):
            return .problem(400, "the gateway would reject this request: \(error.reason)")
        }
    }
}
