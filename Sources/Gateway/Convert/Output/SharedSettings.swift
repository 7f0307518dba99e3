import Model

/// Moves the settings that routes repeat into `routeDefaults` and `policies`.
///
/// A route inherits only what it had itself, and overrides nothing, so its meaning cannot change.
struct SharedSettings {
    /// Some fragments, and the positions of all routes that have them.
    private struct Repetition {
        let fragments: [RouteFragment]
        let routes: [Int]
        let savedBytes: Int
    }

    private(set) var routes: [Entry]
    private(set) var defaults: Members = Members()
    private(set) var policies: [Entry] = []
    private var names: Names = Names()

    /// A shorter setting is easier to read in its route than a policy's name would be.
    private static let referenceBytes = 36
    private static let minimumSavedBytes = 40
    private static let maxPoliciesPerRoute = 6

    init(routes: [Entry]) { self.routes = routes }

    mutating func extract() {
        var owners: [RouteFragment: [Int]] = [:]
        var fragments: [RouteFragment] = []
        for (index, route) in routes.enumerated() {
            for fragment in RouteFragment.all(in: route.value) {
                owners[fragment, default: []].append(index)
                if owners[fragment]?.count == 2 { fragments.append(fragment) }
            }
        }
        let others = extractDefaults(among: fragments, owners: owners)
        let repetitions = others.grouped { owners[$0] }.map { group in
            let routes = owners[group[0], default: []]
            let bytes = Setting.object(RouteFragment.joined(group)).written().utf8.count
            return Repetition(
                fragments: group, routes: routes, savedBytes: (bytes - Self.referenceBytes) * routes.count)
        }
        for repetition in repetitions.sorted(by: { $0.savedBytes > $1.savedBytes }) where deservesPolicy(repetition) {
            addPolicy(for: repetition)
        }
    }

    /// Returns the fragments that remain in their routes.
    private mutating func extractDefaults(among fragments: [RouteFragment], owners: [RouteFragment: [Int]])
        -> [RouteFragment]
    {
        var heirs: [[String]: [Int]] = [:]
        for targets in fragments.map(\.targets).distinct {
            heirs[targets] = routes.indices.filter { index in targets.contains { routes[index].value[$0] != nil } }
        }
        var others: [RouteFragment] = []
        for fragment in fragments {
            let heirs = heirs[fragment.targets, default: []]
            // An access rule stays visible in each route, at least by its policy's name.
            guard owners[fragment] == heirs, !fragment.isAccessRule else {
                others.append(fragment)
                continue
            }
            defaults += fragment.members
            for index in heirs { fragment.remove(from: &routes[index].value) }
        }
        return others
    }

    private func deservesPolicy(_ repetition: Repetition) -> Bool {
        repetition.savedBytes >= Self.minimumSavedBytes && policies.count < GatewayConfiguration.Limit.policies
            && repetition.routes.allSatisfy { policyNames(of: $0).count < Self.maxPoliciesPerRoute }
    }

    private mutating func addPolicy(for repetition: Repetition) {
        let name = names.unique(name(for: repetition))
        let value: Members = ["name": .text(name)] + RouteFragment.joined(repetition.fragments)
        policies.append(Entry(value: value, sources: routes[repetition.routes[0]].sources))
        for index in repetition.routes {
            for fragment in repetition.fragments { fragment.remove(from: &routes[index].value) }
            routes[index].value["policies"] = .texts(policyNames(of: index) + [name])
        }
    }

    /// Names a policy after what it sets, and after its routes' host if they have the same.
    private func name(for repetition: Repetition) -> String {
        let topics = repetition.fragments.map(\.topic).distinct
        let topic = topics.count <= 2 ? topics.joined(separator: "-") : "common"
        let hosts = repetition.routes.map { index in routes[index].value["host"]?.allTexts.first }.distinct
        guard hosts.count == 1, let host = hosts[0] else { return topic }
        return "\(host)-\(topic)"
    }

    private func policyNames(of route: Int) -> [String] { routes[route].value["policies"]?.allTexts ?? [] }
}
