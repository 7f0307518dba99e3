import HTTP
import Posix

/// An element of one of the gateway file's lists.
struct Entry {
    var value: Members
    /// The first is cited in a comment. The entry is also the place for what is unconverted in any of them.
    var sources: [Directive]

    var name: String { value["name"]?.allTexts.first ?? "" }
}

/// The gateway file and the next steps, as the converters fill them in.
final class Draft {
    /// The number of entries that belong to the programs whose conversion is finished.
    private struct Finished {
        var listeners: Int = 0
        var upstreams: Int = 0
        var routes: Int = 0
    }

    var settings = Members()
    var addresses: [Entry] = []
    var listeners: [Entry] = []
    var compiler: RuleCompiler
    let reader: SourceReader
    var setup = Setup()
    /// The lowercase names of the request headers that any line has changed so far.
    var editedRequestHeaders: Set<String> = []
    var proxies: TrustedProxies = TrustedProxies()
    private(set) var upstreams: [Entry] = []
    private(set) var routes: [Route] = []
    /// For some listeners, what to write as the `host` of the routes that take any host.
    private(set) var defaultHosts: [String: [String]] = [:]
    private(set) var rateLimits: [Entry] = []
    private(set) var explanationOfDefaults: [String] = []
    private var finished: Finished = Finished()
    private var limits: [SharedLimit: Int] = [:]
    private var rateLimitNames: Names = Names()
    private var clientTimeouts: [String: Milliseconds] = [:]
    private var (listenerNames, upstreamNames) = (Names(), Names())

    init(_ reader: SourceReader) { (self.reader, compiler) = (reader, RuleCompiler(lines: reader.directives)) }

    /// - Parameter addresses: Nil stands for all addresses.
    func addListener(_ name: String, port: String, addresses: [String?], _ more: Members, sources: [Directive])
        -> String
    {
        let (name, port) = (listenerNames.unique(name), Int(port).map(Setting.number) ?? .text(port))
        let addresses = addresses.contains(nil) ? nil : Setting.texts(addresses.compactMap(\.self))
        listeners.append(
            Entry(value: ["name": .text(name), "port": port, "addresses": addresses] + more, sources: sources))
        return name
    }

    func restrictToIPv4(listener name: String) {
        guard let index = listeners.lastIndex(where: { $0.value["name"] == .text(name) }) else { return }
        listeners[index].value["ipv6"] = false
    }

    func addUpstream(_ name: String, _ more: Members, source: Directive) -> String {
        let name = upstreamNames.unique(name)
        upstreams.append(Entry(value: ["name": .text(name)] + more, sources: [source]))
        return name
    }

    func addRoutes(for rules: [Rule], in match: Match) {
        if !match.listeners.isEmpty { routes += compiler.routes(for: rules, in: match) }
    }

    /// Shows the names of a default server in its routes, unless they would then compete with other routes for these names.
    func showDefaultHosts(_ names: [String], on listeners: Set<String>) {
        // A longer list would hide the rest of each route.
        guard 1...4 ~= names.count, !listeners.isEmpty else { return }
        let named = Match(listeners: listeners, hosts: names)
        if routes.contains(where: { $0.match.hosts != nil && $0.match.overlaps(named) }) { return }
        for listener in listeners { defaultHosts[listener] = names + ["*"] }
    }

    /// Returns the same name for the same line and settings, so that its routes share one count.
    func addRateLimit(_ name: String, _ more: Members, source: Directive) -> String {
        for entry in rateLimits where entry.sources[0] === source {
            if case .text(let known) = entry.value["name"], entry.value == ["name": .text(known)] + more {
                return known
            }
        }
        let name = rateLimitNames.unique(name)
        rateLimits.append(Entry(value: ["name": .text(name)] + more, sources: [source.used()]))
        return name
    }

    func trustProxies(_ networks: [IPNetwork], header: String, from source: Directive) {
        proxies.add(networks, header: header, from: source)
        settings += ["clients": proxies.members.unlessEmpty]
    }

    /// The gateway has one set of these timeouts, so the longest wins. A time of 0 stands for no timeout.
    func raiseClientTimeout(_ key: String, to time: Milliseconds?) {
        guard let time else { return }
        if let known = clientTimeouts[key], known.count == 0 || (time.count != 0 && time < known) { return }
        clientTimeouts[key] = time
        settings[path: "clients.timeouts.\(key)"] = time.timeout
    }

    /// Makes a limit at least as high as the line asks, and records the line's outcome.
    func raise(_ limit: SharedLimit, to value: Int, from source: Directive) {
        guard value > limit.range.lowerBound else { return source.drop("the gateway's own limit is at least as high") }
        source.used()
        if value > limit.range.upperBound {
            source.report("`\(limit.key)` can be at most \(limit.setting(limit.range.upperBound).written())")
        }
        let highest = min(max(value, limits[limit] ?? 0), limit.range.upperBound)
        limits[limit] = highest
        switch limit.file {
        case .gateway: settings[path: limit.key] = limit.setting(highest)
        case .node: setup.nodeSettings[path: limit.key] = limit.setting(highest)
        }
    }

    /// Finishes one program's conversion: what was added since the previous call gets its defaults.
    func applyDefaults(_ table: DefaultsTable) {
        var applied: Set<DefaultsTable.Row> = []
        for index in listeners.indices.dropFirst(finished.listeners) {
            let places = Set(listener: listeners[index].value)
            applied.formUnion(table.apply(to: &listeners[index].value, in: places))
            if places.contains(.httpListener) { applied.formUnion(table.apply(to: &settings, in: [.gateway])) }
        }
        let tcpTargets = Set(listeners.flatMap { $0.value["forwardTo"]?.allTexts ?? [] })
        for index in upstreams.indices.dropFirst(finished.upstreams) {
            let places = Set(upstream: upstreams[index].value, isTCP: tcpTargets.contains(upstreams[index].name))
            if !places.contains(.namedUpstream), !upstreams[index].value.uncheckedBackendNames.isEmpty {
                upstreams[index].sources[0].report(
                    "if a name has IPv4 addresses, its IPv6 ones are used only with `health`")
            }
            applied.formUnion(table.apply(to: &upstreams[index].value, in: places))
        }
        for index in routes.indices.dropFirst(finished.routes) {
            let places = Set(route: routes[index].action.settings)
            applied.formUnion(table.apply(to: &routes[index].action.settings, in: places))
        }
        finished = Finished(listeners: listeners.count, upstreams: upstreams.count, routes: routes.count)
        explanationOfDefaults += table.explanation(of: applied)
    }

    /// Settles what depends on the lines of all programs together.
    func finish() {
        proxies.reportDifferences()
        separateStickyCookies()
        removeNeedlessSchemes()
        removeNeedlessHosts()
    }

    private func removeNeedlessHosts() {
        guard settings["clients", "trustedProxies"] == nil, listeners.allSatisfy({ $0.value["clients"] == nil }) else {
            return
        }
        for index in routes.indices {
            var headers = routes[index].action.requestHeaders
            let stated = headers.remove("x-forwarded-host")
            if stated == "{host}" || stated == "{header}[host]" { routes[index].action.requestHeaders = headers }
        }
    }

    /// Each upstream has values of its own, so two would overwrite each other's cookie.
    private func separateStickyCookies() {
        var names = Names()
        for index in upstreams.indices {
            guard case .text(let original) = upstreams[index].value["sticky", "cookie"] else { continue }
            let name = names.unique(original)
            guard name != original else { continue }
            upstreams[index].value["sticky", "cookie"] = .text(name)
            upstreams[index].sources[0].report(
                "its sticky cookie is renamed; each upstream needs a plain name of its own")
        }
    }

    /// The gateway sends its listener's scheme by itself, unless a trusted proxy has stated another.
    private func removeNeedlessSchemes() {
        guard settings["clients", "trustedProxies"] == nil else { return }
        var schemes: [String: Setting] = [:]
        for listener in listeners where listener.value["clients"] == nil {
            schemes[listener.name] = listener.value["tls"] == nil ? "http" : "https"
        }
        for index in routes.indices {
            var headers = routes[index].action.requestHeaders
            guard let stated = headers.remove("x-forwarded-proto") else { continue }
            if routes[index].match.listeners.allSatisfy({ schemes[$0] == stated }) {
                routes[index].action.requestHeaders = headers
            }
        }
    }

    /// Returns `allow` and `deny` of a TCP listener, for rules that either refuse a connection or finish with no action.
    func accessList(for rules: [Rule], on listener: String) -> Members {
        let routes = compiler.routes(for: rules, in: Match(listeners: [listener]))
        if routes.count > 1 {
            rules[0].source.fail("a TCP listener admits clients only by address, from up to 256 networks")
        }
        return routes[0].action.refuses ? AccessList(only: []).members : routes[0].action.access.members
    }
}

extension Setting {
    static var largestBody: Setting { "1024TiB" }

    static func size(_ bytes: Int) -> Setting {
        for (unit, size) in [("GiB", 1 << 30), ("MiB", 1 << 20), ("KiB", 1 << 10)] where bytes.isMultiple(of: size) {
            return .text("\(bytes / size)\(unit)")
        }
        return .number(bytes)
    }

    static func backend(_ address: String, weight: Int, isBackup: Bool) -> Setting {
        let more: Members = ["weight": weight == 1 ? nil : .number(weight), "backup": isBackup ? true : nil]
        return more.pairs.isEmpty ? .text(address) : .object(["address": .text(address)] + more)
    }

    /// Returns nil for the gateway's default, which depends on the protocol.
    static func algorithm(_ name: String, isHTTP: Bool) -> Setting? {
        name == (isHTTP ? "round-robin" : "least-connections") ? nil : .text(name)
    }

    /// The originals accept a PROXY header from anybody.
    static func anyProxy(for line: Directive) -> Setting {
        line.report("any client can state another address; put your load balancers into `proxyProtocolFrom`")
        return .list(IPNetwork.everyone.map { .text($0.description) })
    }
}

/// Makes valid names, which stay as close to the original ones as they can.
struct Names {
    private var counts: [String: Int] = [:]

    static func valid(_ text: String) -> String {
        let bytes = text.utf8.map { $0.isASCIILetterOrDigit || "_.".utf8.contains($0) ? $0 : UInt8(ascii: "-") }
        let name = String(word: bytes.drop { !$0.isASCIILetterOrDigit }.prefix(56))
        return name.isEmpty ? "default" : name
    }

    mutating func unique(_ text: String) -> String {
        let base = Self.valid(text)
        var name = base
        while counts[name] != nil {
            counts[base, default: 1] += 1
            name = "\(base)-\(counts[base, default: 1])"
        }
        counts[name] = 1
        return name
    }
}
