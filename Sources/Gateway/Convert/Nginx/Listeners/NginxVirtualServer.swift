/// A `server` block, with the listeners and names by which requests reach it.
final class NginxVirtualServer {
    let scope: NginxScope
    let names: [String]
    var listeners: Set<String> = []
    var listenersWithTLS: Set<String> = []
    /// The listeners on which it gets the requests for unknown hosts.
    var defaultFor: Set<String> = []

    init(_ scope: NginxScope) {
        self.scope = scope
        names = NginxServerNames.hosts(of: scope.block)
    }

    var requiresCertificate: Bool { scope.last("ssl_verify_client")?.value == "on" }

    /// Other servers of a listener may need no certificate, so the routes ask for it.
    var clientCertificateRules: [Rule] {
        guard requiresCertificate else { return [] }
        let requirement = Rule.Effect.edit { action in action.settings["clientSubjects"] = .list(["*"]) }
        return [Rule(scope.block, if: .test(.listeners(listenersWithTLS)), requirement)]
    }
}

/// Reads `server_name`.
enum NginxServerNames {
    /// The names that routes can have as their `host`.
    static func hosts(of server: Directive) -> [String] {
        let names = server.all("server_name").flatMap { $0.used().arguments }.map { $0.lowercased() }
        let expanded = names.flatMap { name in name.hasPrefix(".") ? [String(name.dropFirst()), "*" + name] : [name] }
        return expanded.distinct.filter { name in isHostName(name.removing(prefix: "*.") ?? name) }
    }

    /// The value of `$server_name`, if that is a host.
    static func primary(of server: Directive) -> String? {
        let first = server.all("server_name").first?.value ?? ""
        let name = first.removing(prefix: ".") ?? first
        return isHostName(name) ? name : nil
    }

    static func refusePatterns(in server: Directive) {
        for line in server.all("server_name") where line.arguments.contains(where: isPattern) {
            line.fail("a host can only be a name, or a wildcard such as *.example.org; list the names in `host`")
        }
    }

    private static func isPattern(_ name: String) -> Bool {
        name.hasPrefix("~") || name.hasPrefix("[") || name.hasSuffix("*") || name.contains("$")
    }

    private static func isHostName(_ name: String) -> Bool {
        let others = name.filter { !"-._".contains($0) }
        return !others.isEmpty && others.allSatisfy { $0.isLetter || $0.isNumber }
    }
}
