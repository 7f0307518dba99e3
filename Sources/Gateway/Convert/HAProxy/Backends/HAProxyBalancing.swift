/// Translates how a backend chooses among its servers: `balance`, backups, `stick` rules and cookies.
struct HAProxyBalancing {
    let proxy: ProxySection
    let servers: [HAProxyServer]

    private static let noFailback: String =
        "one server gets all traffic, which does not return to the first by itself; see docs/traffic/primaries.md"
    private static let noSharedTable: String =
        "no table is shared, so a client may get another machine in each upstream"
    private static let ownCookie: String =
        "the gateway sets a cookie of its own in place of the application's, so clients must keep all cookies, and "
        + "sessions from before the cutover may end"

    var algorithm: Setting? {
        let balanced = algorithmOfStickRules() ?? algorithmOfBalance()
        if needsFailoverForBackups() { return "failover" }
        return balanced
    }

    var sticky: Setting? {
        guard proxy.isHTTP else { return nil }
        let learned = stickRules { $0.contains("cook") } + proxy.all(["appsession"])
        for line in learned { line.used() }
        learned.first?.report(Self.ownCookie)
        learned.first { $0.arguments.contains("table") }?.report(Self.noSharedTable)
        // Without values for the servers, HAProxy sets no cookie.
        if let line = proxy.last("cookie"), servers.contains(where: \.hasCookie) || line.arguments.contains("dynamic") {
            return [line].converted(cookie).first
        }
        return learned.isEmpty ? nil : true
    }

    private var hasOneServer: Bool { servers.count == 1 && servers[0].line.name == "server" }

    private func stickRules(where isKey: (String) -> Bool) -> [Directive] {
        proxy.section.all("stick").filter { !$0.hasCondition && isKey($0.arguments.dropFirst().first ?? "") }
    }

    private func algorithmOfStickRules() -> Setting? {
        let byClient = stickRules { $0 == "src" }
        for line in byClient { line.used() }
        if let line = byClient.first {
            line.report("a hash of the address chooses the server, so clients move back when theirs recovers")
            if line.arguments.contains("table") {
                line.report(Self.noSharedTable)
            }
            return "ip-hash"
        }
        // All clients have the same key, which is how HAProxy is kept from failing back.
        guard let line = stickRules(where: { $0.isOne(of: "dst dst_port int(1)") }).first else { return nil }
        line.used()
        return "failover"
    }

    private func algorithmOfBalance() -> Setting? {
        guard let line = proxy.last("balance")?.used() else { return nil }
        switch line.value.prefix(while: { $0 != "(" }) {
        case "", "roundrobin", "static-rr": return nil
        case "leastconn": return "least-connections"
        case "random": return "least-request-p2c"
        case "source": return "ip-hash"
        case "hash" where line.arguments == ["hash", "src"]: return "ip-hash"
        case _ where hasOneServer: return nil
        case "first" where servers[0].tuning["limits"] == nil:
            line.report(Self.noFailback)
            return "failover"
        default:
            line.fail(Note.hashing)
            return nil
        }
    }

    /// HAProxy uses its first backup, and only after checks have failed. The gateway's backups step in sooner.
    private func needsFailoverForBackups() -> Bool {
        let backups = servers.filter(\.isBackup)
        guard let backup = backups.first else { return false }
        let sharesLoad = backups.count > 1 && proxy.option("allbackups")?.used() != nil
        let hasOrder = backups.count > 1 && !sharesLoad
        let hasLimit = servers.contains { $0.tuning["limits"] != nil }
        let endsSessions = servers.contains(where: \.endsBackupSessions)
        // A database must not get connections on two servers at once.
        let isExclusive = !proxy.isHTTP && !sharesLoad && (hasLimit || endsSessions)
        if servers.count - backups.count <= 1, hasOrder || isExclusive {
            backup.line.report(Self.noFailback)
            return true
        }
        if hasOrder { backup.line.report("all backups share the load") }
        if endsSessions { backup.line.report("connections to a backup stay open when another server returns") }
        if servers.count > backups.count {
            backup.line.report(
                "a backup also gets the clients that the others refuse or have no room for, before any check has "
                    + "failed; for servers that store data, use the algorithm \"failover\"")
        }
        return false
    }

    private func cookie(_ line: Directive) throws(Unsupported) -> Setting {
        var options = Keywords(line.arguments.dropFirst(), withValues: "domain maxidle maxlife attr".words)
        guard options.has("insert") else {
            line.report(Self.ownCookie)
            return true
        }
        if !hasOneServer {
            line.report(
                "the gateway has its own values for the cookie, so clients may change servers once at the cutover")
        }
        var sticky: Members = ["cookie": .text(line.value), "secure": options.has("secure") ? true : nil]
        for attribute in options.takeAll("attr").map({ $0.lowercased() }) {
            if let value = attribute.removing(prefix: "samesite=") {
                sticky["sameSite"] = .text(value)
            } else if let seconds = attribute.removing(prefix: "max-age=") {
                sticky["maximumAge"] = .text("\(seconds)s")
            } else {
                line.report("of the attributes in `attr`, the cookie gets only SameSite and Max-Age")
            }
        }
        if options.has("domain") { line.report("the cookie has no Domain, so each host name sticks separately") }
        if !["maxidle", "maxlife"].filter({ options.has($0) }).isEmpty {
            line.report("clients stick until the browser closes; see `sticky.maximumAge`")
        }
        if options.has("preserve") {
            line.report("if the application sets this cookie too, give `sticky.cookie` another name")
        }
        for keyword in ["nocache", "postonly"] where options.has(keyword) {
            line.report("responses that set the cookie stay cacheable, so a CDN in front may give it to other clients")
        }
        try options.requireNoOthers(than: "indirect httponly dynamic".words)
        return .object(sticky)
    }
}
