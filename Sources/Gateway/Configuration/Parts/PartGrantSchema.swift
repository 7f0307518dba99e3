import HTTP
import Model
import Posix

extension SchemaField where Value == [PartGrant] {
    static var parts: SchemaField {
        .optional(
            "parts", .partGrants, default: [], parts: .refused,
            "What each part may use. A part without an entry may use everything, and no limited token can change it."
        ).example("[{ name: \"shop\", hosts: [\"shop.example.org\"], backends: [\"10.1.0.0/16\"] }]")
    }
}

extension Schema where Value == [PartGrant] {
    fileprivate static var partGrants: Schema {
        let list = array(of: .partGrant, count: 0...GatewayConfiguration.Limit.parts)
        return Schema(list.shape, write: list.write) { node, reader in
            guard let grants = list.read(node, &reader) else { return nil }
            var owners: [RouteArea: String] = [:]
            for (index, (grant, element)) in zip(grants, node.listElements).enumerated() {
                for area in grant.areas {
                    guard let owner = owners.updateValue(grant.name, forKey: area), owner != grant.name else {
                        continue
                    }
                    reader.inside(index: index) {
                        $0.report(
                            at: element.offset, "\(area) is granted to \(quoted(owner)) too",
                            "give each part its own hosts or paths")
                    }
                }
            }
            return grants
        }
    }
}

extension Schema where Value == PartGrant {
    private static let maxAreas = 256

    fileprivate static let partGrant = object(
        name, hosts, paths, backends,
        names("namespaces", of: .kubernetesNamespace, "Kubernetes namespaces whose Services the part may use."),
        names("secrets", of: .name, "Secrets that the part may use."),
        names(
            "upstreams", of: .name.reference(to: "upstreams[].name", "upstream"),
            "Upstreams of the main file that the part's routes may use."),
        names(
            "rateLimits", of: .name.reference(to: "rateLimits[].name", "rate limit"),
            "Rate limits of the main file that the part's routes may use."),
        names(
            "policies", of: .name.reference(to: "policies[].name", "policy"),
            "Policies of the main file that the part's routes may use."),
        names(
            "requiredPolicies", of: .name.reference(to: "policies[].name", "policy"),
            "Policies of the main file that apply to all routes of the part, which cannot override them."
        ),
        names(
            "variables", of: .text("the name of an environment variable") { $0 },
            "Environment variables that the part may use when it is applied without its own token."
        ).example("[\"SHOP_HOST\"]"),
        names("programs", of: .name, "Programs in the node file's checks that the part may run against its backends.")
            .example("[\"galera\"]"),
        directory,
        make: PartGrant.init
    ).rule(
        at: "name", { $0.name != PartName.main }, message: "this name stands for the main file",
        hint: "use another name"
    ).rule(
        { $0.hosts.count * $0.paths.count <= maxAreas },
        message: "there are more than \(maxAreas) pairs of host and path",
        hint: "grant a wildcard or a shorter path")

    private static var name: SchemaField<String> {
        .required("name", .name.distinct(), parts: .refused, "Name of the part.").example("\"shop\"")
    }

    private static var hosts: SchemaField<[HostPattern]> {
        .optional(
            "hosts", .oneOrMore(.hostPattern, upTo: maxAreas), default: [.any], parts: .refused,
            "Hosts that the part's routes may name. \"*.example.org\" includes all subdomains, and \"*\" allows only "
                + "routes without a host."
        ).required(unless: "paths").example("[\"shop.example.org\"]")
    }

    private static var paths: SchemaField<[String]> {
        let prefix = Schema<String>.routePath.rule(
            { GatewayConfiguration.prefix(meantBy: $0) == nil }, message: "a grant has no patterns",
            hint: "use a prefix such as \"/shop\", which includes everything below it")
        return .optional(
            "paths", .oneOrMore(prefix, upTo: maxAreas), default: ["/"], parts: .refused,
            "Path prefixes below which the part may route, in any letter case."
        ).example("[\"/shop\"]")
    }

    private static var backends: SchemaField<[IPNetwork]> {
        .optional(
            "backends", .array(of: .network.distinct(), count: 0...256), default: [], parts: .refused,
            "Networks of the part's backends, including those from DNS names, Kubernetes and registrations."
        ).example("[\"10.1.0.0/16\"]")
    }

    private static var directory: SchemaField<String?> {
        let path = Schema<String>.text("a directory such as \"teams/shop\"") { text throws(SchemaValueError) in
            let components = text.split(separator: "/")
            guard !components.isEmpty, !components.contains("."), !components.contains(".."), !text.contains("*"),
                text.utf8.count <= 1024
            else {
                throw SchemaValueError(
                    message: "\(quoted(text)) is not the end of a path",
                    hint: "use up to 1024 bytes without ., .. or *, such as \"teams/shop\"")
            }
            return text
        }
        return .optional(
            "directory", path, parts: .refused,
            "End of the path of the team's directory. Without `--part`, a file in it can only be a part with this directory. "
                + "Default: any subdirectory may be the team's."
        ).example("\"teams/shop\"")
    }

    private static func names(_ key: String, of name: Schema<String>, _ documentation: String) -> SchemaField<[String]>
    {
        .optional(key, .array(of: name.distinct(), count: 0...100), default: [], parts: .refused, documentation)
            .example("[\"shared\"]")
    }
}
