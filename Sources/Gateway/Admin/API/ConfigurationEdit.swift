import Configuration
import Model

/// An edit of a single setting in the configuration's source text.
package enum ConfigurationEdit: Sendable {
    case backend(BackendConfigurationEdit)
    case routeWeight(RouteWeightEdit)

    /// The file that the name of the upstream or route points to.
    var owner: String {
        switch self {
        case .backend(let edit): PartName.owner(of: edit.backend.upstream)
        case .routeWeight(let edit): PartName.owner(of: edit.route)
        }
    }

    /// Returns the edit with its names as they are written in `part`.
    func within(_ part: String) -> ConfigurationEdit {
        func local(_ backend: BackendKey) -> BackendKey {
            BackendKey(upstream: PartName.unqualified(backend.upstream, in: part), address: backend.address)
        }
        switch self {
        case .backend(.put(let backend, let weight)): return .backend(.put(local(backend), weight: weight))
        case .backend(.remove(let backend)): return .backend(.remove(local(backend)))
        case .routeWeight(var edit):
            edit.route = PartName.unqualified(edit.route, in: part)
            edit.upstream = PartName.unqualified(edit.upstream, in: part)
            return .routeWeight(edit)
        }
    }

    /// Returns `source` with the edit applied, or nil if the edit changes nothing.
    func applied(to source: String) throws(ParsedAdminOperation.Rejection) -> String? {
        switch self {
        case .backend(let edit):
            do throws(BackendConfigurationEdit.EditError) { return try edit.applied(to: source) } catch {
                throw ParsedAdminOperation.Rejection(response: Self.response(to: error))
            }
        case .routeWeight(let edit):
            do throws(RouteWeightEdit.EditError) { return try edit.applied(to: source) } catch {
                throw ParsedAdminOperation.Rejection(response: Self.response(to: error))
            }
        }
    }

    private static func response(to refusal: BackendConfigurationEdit.EditError) -> AdminResponse {
        switch refusal {
        case .unknownUpstream(let name, let known): .unknown(upstream: name, known: known)
        case .unnamedUpstream(let address):
            .problem(
                409, "\(address) is an address, but only an upstream with a name has a list of backends",
                hint:
                    "add upstreams: [{ name: \"app\", backends: [\"\(address)\"] }] to the gateway file, and use that "
                    + "name in its routes")
        case .unknownBackend(let backend, let known): .unknown(backend, known: known)
        case .missingWeight(let upstream):
            .problem(
                422, "upstream \(upstream) is weighted, so each backend needs a weight",
                hint: "add --weight N, or send {\"weight\": N}")
        case .unreadable: unreadable
        }
    }

    private static func response(to refusal: RouteWeightEdit.EditError) -> AdminResponse {
        switch refusal {
        case .unknownRoute(let name, let known):
            .problem(404, "there is no route \(name) with a split", hint: NameSuggestion.text(for: name, among: known))
        case .ambiguousRoute(let name, let known):
            .problem(
                409, "several routes with a split are called \(name)",
                hint: "be more specific, as in \(known.joined(separator: " or ")), or name the route")
        case .unknownUpstream(let name, let route, let known):
            .problem(
                404, "the split of \(route) has no upstream \(name)", hint: NameSuggestion.text(for: name, among: known)
            )
        case .unreadable: unreadable
        }
    }

    private static var unreadable: AdminResponse {
        .problem(
            409, "this version of gwnode cannot read the active configuration",
            hint: "send the request to a node that runs the newest version, or apply a complete configuration")
    }
}
