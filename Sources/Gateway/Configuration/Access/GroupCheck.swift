import HTTP
import Model
import Posix

extension Schema where Value == GatewayConfiguration {
    /// Returns a schema that warns of a group in a route's `consumers` that nobody can be in, and refuses one that
    /// several parties can put somebody into.
    var checkingGroups: Schema {
        Schema(shape, write: write) { node, reader in
            guard let gateway = read(node, &reader) else { return nil }
            for (index, (route, source)) in zip(gateway.routes, node["routes"]?.listElements ?? []).enumerated()
            where !route.behavior.consumers.isEmpty {
                let sources = GroupSources(route.behavior.auth, gateway.authProviders)
                let entries = route.behavior.accessLists.flatMap(\.consumers)
                let offset: Int = (source["consumers"] ?? source).offset
                reader.inside(key: "routes") { reader in
                    reader.inside(index: index) { reader in
                        for entry in Set(entries).sorted() { sources.check(entry, of: route, at: offset, &reader) }
                    }
                }
            }
            return gateway
        }
    }
}

/// The parties that say which groups the clients of one route are in.
private struct GroupSources {
    private var providers: [String] = []
    private var hasStoredConsumers: Bool

    init(_ auth: [AuthMethod], _ configured: [AuthProvider]) {
        hasStoredConsumers = auth.contains(.key) || auth.contains(.basic)
        for provider in configured where auth.contains(.provider(provider.name)) {
            switch provider.kind {
            case .key: hasStoredConsumers = true
            case .jwt(let settings): if settings.groupsClaim != nil { providers.append(provider.name) }
            case .oidc(let settings): if settings.idToken.groupsClaim != nil { providers.append(provider.name) }
            case .forward(let settings): if settings.groupsHeader != nil { providers.append(provider.name) }
            }
        }
    }

    func check(_ entry: String, of route: Route, at offset: Int, _ reader: inout SchemaReadingContext) {
        let unmatched = "\(quoted(entry)) matches nobody, because the route's auth providers yield no groups"
        switch ConsumerSelector(entry) {
        case .consumer: break
        case .localGroup:
            if hasStoredConsumers { break }
            reader.warn(at: offset, "\(unmatched) of stored consumers", "add \"key\" or \"basic\" to auth")
        case .providerGroup(_, let provider):
            if providers.contains(provider) { break }
            reader.warn(
                at: offset, "\(unmatched) of \(quoted(provider))",
                "name a provider in auth that has groupsClaim or groupsHeader")
        case .group:
            var choices: [String] = providers.map { provider in quoted("\(provider)/\(entry)") }
            if hasStoredConsumers { choices.append(quoted("local-\(entry)")) }
            if choices.isEmpty { reader.warn(at: offset, unmatched, "set groupsClaim or groupsHeader of the provider") }
            guard choices.count > 1 else { break }
            let hint: String = "write \(choices.joined(separator: " or "))"
            reader.report(
                as: .unsafeSetting, at: offset,
                "\(quoted(entry)) matches that group from each auth method of route \(route.label)", hint)
        }
    }
}
