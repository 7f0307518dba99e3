import HTTP
import Model
import Posix

extension FastCGISettings {
    static let group: SchemaFieldGroup<FastCGISettings> = SchemaFieldGroup(
        rootField, scriptField, onlyScriptField, parametersField
    ) {
        FastCGISettings(root: $0, script: $1, runsOnlyScript: $2, parameters: $3)
    }

    private static var rootField: SchemaField<String?> {
        .optional(
            "root", Schema<String>.absoluteDirectory, parts: .allowed,
            "With FastCGI: the directory of the scripts, as the backends see it. Default: the root of the route's files."
        ).example("\"/var/www/html\"")
    }

    private static var scriptField: SchemaField<String> {
        .optional(
            "script", Schema<String>.pathBelowRoot, default: indexScript, parts: .allowed,
            "With FastCGI: the script for requests that name neither a file nor another script."
        )
    }

    private static var onlyScriptField: SchemaField<Bool> {
        .optional(
            "onlyScript", .boolean, default: false, parts: .allowed,
            "With FastCGI: run no script but that one, even if it exists."
        )
    }

    private static var parametersField: SchemaField<[Parameter]> {
        let entries = Schema<[SchemaDictionaryEntry<SecretText>]>.entries(
            of: .secretText("a value", bytes: 0...maxValueBytes), maximumCount: maxParameters
        ) { name throws(SchemaValueError) in
            if 1...64 ~= name.utf8.count, name.utf8.allSatisfy({ 0x21...0x7e ~= $0 }) { return }
            throw SchemaValueError(
                message: "\(quoted(name)) is not a variable's name", hint: "use a name such as APP_ENV")
        }
        let parameters: Schema<[Parameter]> = entries.map(write: { _ in "{}" }) { entries in
            entries.map { Parameter(name: $0.key, value: $0.value) }
        }
        let checked = parameters.warning(
            unless: { !$0.contains(where: \.hasUnreplacedPlaceholder) },
            message: "a value has a name in braces that is not replaced here, so all of it is sent as it stands",
            hint: "use placeholders such as {rest} and {host}, in values without secrets")
        return .optional(
            "parameters", checked, default: [], parts: .allowed,
            "With FastCGI: further variables, which also replace the gateway's own. Values may have placeholders."
        ).example("{ APP_ENV: \"prod\" }")
    }
}

extension FastCGISettings.Parameter {
    fileprivate var hasUnreplacedPlaceholder: Bool {
        guard template == nil else { return false }
        return value.parts.contains { part in
            guard case .text(let text) = part else { return false }
            return (try? Template(parsing: text)) != Template(text)
        }
    }
}

extension Schema where Value == Upstream {
    var withFastCGIRules: Schema {
        rule(
            { $0.version == .fastcgi || $0.fastCGI == FastCGISettings() },
            message: "root, script, onlyScript and parameters are for FastCGI", hint: "add protocol: \"fastcgi\""
        ).warning(
            unless: { $0.version != .fastcgi || $0.retry.hedgeDelay ?? .zero == .zero },
            message: "hedgeDelay has no effect, because a FastCGI server cannot cancel the slower request",
            hint: "remove it")
    }
}

extension Schema where Value == GatewayConfiguration {
    var withScriptRules: Schema {
        Schema(shape, write: write) { node, reader in
            guard let gateway = read(node, &reader) else { return nil }
            let scripts = ScriptRoutes(gateway)
            var isValid = true
            for (index, (route, source)) in zip(gateway.routes, node["routes"]?.listElements ?? []).enumerated() {
                let (error, warnings) = (scripts.error(in: route), scripts.warnings(about: route))
                let bypass: ScriptRoutes.Finding? = scripts.bypass(
                    by: route, statesKeepPath: source["files"]?["keepPath"] != nil)
                if error == nil, bypass == nil, warnings.isEmpty { continue }
                isValid = isValid && error == nil
                reader.inside(key: "routes") { reader in
                    reader.inside(index: index) { reader in
                        if let error { reader.report(at: source.offset, error.message, error.hint) }
                        if let bypass {
                            return reader.report(as: .unsafeSetting, at: source.offset, bypass.message, bypass.hint)
                        }
                        for warning in warnings { reader.warn(at: source.offset, warning.message, warning.hint) }
                    }
                }
            }
            return isValid ? scripts.namingFrontControllers(in: gateway) : nil
        }
    }
}

/// Finds the routes that would not run, send or protect the script or file that they seem to name.
private struct ScriptRoutes {
    typealias Finding = (message: String, hint: String)

    private let fastCGI: [String: FastCGISettings]
    private let siteRoots: Set<String>
    /// The access rules of the routes whose files have the paths of their requests, by root.
    private var siteRules: [String: Set<AccessRules>] = [:]
    /// The routes that run a script for all paths without a file, by the URL path of that script.
    private var frontControllers: [String: [Route]] = [:]

    init(_ gateway: GatewayConfiguration) {
        let upstreams = gateway.upstreams.filter { $0.version == .fastcgi }
        fastCGI = Dictionary(upstreams.map { ($0.name, $0.fastCGI) }) { first, _ in first }
        siteRoots = Set(gateway.routes.lazy.filter { $0.paths.contains("/") }.compactMap(\.filesFirst?.root))
        for route in gateway.routes {
            guard let files = route.files, files.keepsPath || route.paths.contains("/") else { continue }
            siteRules[files.root, default: []].insert(AccessRules(of: route))
        }
        for route in gateway.routes where !fastCGI.isEmpty && route.match.clients.isEmpty {
            guard let files = route.filesFirst, let settings = route.upstreams.first.flatMap({ fastCGI[$0] }) else {
                continue
            }
            for path in route.paths where path == "/" || !files.keepsPath {
                frontControllers["\(path == "/" ? "" : path)/\(settings.script)", default: []].append(route)
            }
        }
    }

    func namingFrontControllers(in gateway: GatewayConfiguration) -> GatewayConfiguration {
        if fastCGI.isEmpty { return gateway }
        let scripts = fastCGI.mapValues(\.script).filter { $0.value != FastCGISettings.indexScript }
        let phpScripts: [String: String] = fastCGI.filter { _, settings in
            RouteFiles.isScript(Array(settings.script.utf8))
                && !settings.parameters.contains { $0.name == "SCRIPT_NAME" }
        }.mapValues(\.script)
        // Another route with the same files can run a site's script by its name.
        var siteScripts: [String?: String] = [:]
        for route in gateway.routes where route.paths.contains("/") && route.match.path == nil {
            if let root = route.filesFirst?.root, let script = route.upstreams.first.flatMap({ scripts[$0] }) {
                siteScripts[root] = script
            }
        }
        var result = gateway
        result.routes = gateway.routes.map { route in
            var route = route
            let siteScript = siteScripts[route.filesFirst?.root]
            route.frontControllers = ([siteScript] + route.upstreams.map { scripts[$0] }).compactMap(\.self)
            route.phpScripts = route.upstreams.compactMap { phpScripts[$0] }
            return route
        }
        return result
    }

    func error(in route: Route) -> Finding? {
        if fastCGI.isEmpty { return nil }
        // A mirror gets its root from the script that the route has selected for its own upstream.
        let selectsScripts = route.filesFirst != nil && route.upstreams.allSatisfy { fastCGI[$0] != nil }
        let needy =
            selectsScripts
            ? []
            : route.filesFirst == nil ? route.upstreamsAndMirror : route.behavior.mirror.map { [$0.upstream] } ?? []
        return needy.first { fastCGI[$0].map { $0.root == nil } == true }.map {
            (
                "the FastCGI upstream \(quoted($0)) has no root here, so its script cannot be found",
                "add root to the upstream" + (route.filesFirst == nil ? ", or files to the route" : "")
            )
        }
    }

    /// Finds access rules that clients can avoid because of this route.
    ///
    /// - Parameter statesKeepPath: Whether the file has the key, and so chooses a second path for the site on purpose.
    func bypass(by route: Route, statesKeepPath: Bool) -> Finding? {
        let rules: AccessRules = AccessRules(of: route)
        if !statesKeepPath, route.pathType == .prefix, repeatsSite(route), let root = route.filesFirst?.root,
            siteRules[root]?.contains(where: { $0.exceed(rules) }) == true
        {
            return (
                "route \(route.label) serves all of \(root) below its own path, without the access rules of that site",
                "write files: { root: \(quoted(root)), keepPath: true }"
            )
        }
        guard route.upstreams.contains(where: { fastCGI[$0] != nil }) else { return nil }
        let laxer: Route? = route.paths.lazy.flatMap { frontControllers[$0] ?? [] }.first { site in
            site.sharesClients(with: route) && rules.exceed(AccessRules(of: site))
        }
        return laxer.map { site in
            (
                "the access rules of route \(route.label) do not protect the script, which route \(site.label) runs "
                    + "for all other paths",
                "move them to that route, or refuse the script's name with respond: { status: 404 }"
            )
        }
    }

    /// Whether the route has the root of a whole site, but looks up only what follows its own path.
    private func repeatsSite(_ route: Route) -> Bool {
        guard let files = route.filesFirst else { return false }
        return !files.keepsPath && !route.paths.contains("/") && siteRoots.contains(files.root)
    }

    func warnings(about route: Route) -> [Finding] {
        var findings: [Finding] = []
        if repeatsSite(route) {
            findings.append(
                (
                    "the route has the files of the whole site, but looks up only what follows its own path",
                    "write files: { root: …, keepPath: true }"
                ))
        }
        if let path = route.behavior.rewrite.path?.texts.joined().prefix(while: { $0 != "?" }),
            RouteFiles.isScript(Array(path.utf8)),
            let settings = route.upstreams.lazy.compactMap({ fastCGI[$0] }).first,
            !path.hasSuffix("/" + settings.script)
        {
            findings.append(
                (
                    "rewrite changes REQUEST_URI, but the script is still \(settings.script)",
                    "give the route an upstream with script: \(quoted(String(path)))"
                ))
        }
        return findings
    }
}

private struct AccessRules: Hashable {
    private let hasAuth: Bool
    private let lists: AccessLists

    init(of route: Route) { (hasAuth, lists) = (!route.behavior.auth.isEmpty, AccessLists(of: route.behavior)) }

    /// Whether these certainly add to the rules of `other`, and are not an alternative to them.
    func exceed(_ other: AccessRules) -> Bool {
        self != other && (hasAuth || !other.hasAuth) && (other.lists.isEmpty || lists == other.lists)
    }
}

extension Route {
    fileprivate func sharesClients(with other: Route) -> Bool {
        hosts.contains(where: other.hosts.contains)
            && (listeners.isEmpty || other.listeners.isEmpty || listeners.contains(where: other.listeners.contains))
    }
}
