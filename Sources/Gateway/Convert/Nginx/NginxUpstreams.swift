/// Makes an upstream for each target of nginx and each way of talking to it, which nginx sets for each location.
final class NginxUpstreams {
    private let context: Directive
    private let draft: Draft
    private var names: [Members: String] = [:]

    init(_ context: Directive, _ draft: Draft) { (self.context, self.draft) = (context, draft) }

    static func tls(in scope: NginxScope, prefix: String) -> Setting {
        func file(_ name: String) -> Setting? { scope.file("\(prefix)_ssl_\(name)").map(Setting.text) }
        let name = scope.last("\(prefix)_ssl_name")?.used()
        if name?.value.contains("$") == true {
            name?.report("the backend's own name is sent and verified; see `tls.serverName`")
        }
        let verifies = scope.isOn("\(prefix)_ssl_verify")
        return [
            "verify": verifies ? nil : false, "authority": verifies ? file("trusted_certificate") : nil,
            "serverName": name.flatMap { $0.value.contains("$") ? nil : .text($0.value) },
            "certificate": file("certificate").map { ["certificate": $0, "key": file("certificate_key")] },
        ]
    }

    func upstream(for target: String, defaultPort: String? = nil, _ variant: Members, from source: Directive)
        throws(Unsupported) -> String
    {
        guard !target.contains("$") else { throw Unsupported("the backend depends on a variable; write its name out") }
        let key = variant + ["target": .text(target)]
        if let name = names[key] { return name }
        let block = context.all("upstream", withValue: target).first?.used()
        let backends =
            if let block { block.all("server").converted(Self.backend) } else {
                [Setting.text(try Self.address(target, defaultPort))]
            }
        let algorithm =
            block?.all("least_conn", "ip_hash", "random", "hash").converted(Self.algorithm).last ?? "round-robin"
        // nginx notices failures only through requests, as the gateway's ejection does.
        let value: Members = [
            "algorithm": .algorithm(algorithm, isHTTP: context.name != "stream"), "backends": .list(backends),
            "health": ["type": "none"],
        ]
        let name = draft.addUpstream(
            target.baseName.removing(suffix: ".sock") ?? target, value + variant, source: block ?? source)
        names[key] = name
        return name
    }

    private static func address(_ text: String, _ defaultPort: String?) throws(Unsupported) -> String {
        text.hasPrefix("unix:") ? text : try Endpoint(text).backend(defaultPort: defaultPort)
    }

    private static func backend(_ line: Directive) throws(Unsupported) -> Setting? {
        var options = Keywords(
            line.arguments.dropFirst().flatMap { $0.split(separator: "=").map(String.init) },
            withValues: "weight max_fails fail_timeout max_conns".words)
        if options.has("max_conns") { line.report("the limit is left out; see `limits.requestsPerBackend`") }
        let (weight, isBackup, isDown) = (try options.number("weight") ?? 1, options.has("backup"), options.has("down"))
        if isDown { line.report(Note.disabledServer) }
        try options.requireNoOthers(than: ["max_fails", "fail_timeout", "resolve"])
        return isDown ? nil : .backend(try address(line.value, "80"), weight: weight, isBackup: isBackup)
    }

    private static func algorithm(_ line: Directive) throws(Unsupported) -> String {
        switch line.name {
        case "least_conn": "least-connections"
        case "random": line.value == "two" ? "least-request-p2c" : "random"
        case _ where line.name == "ip_hash" || line.value.isOne(of: "$remote_addr $binary_remote_addr"): "ip-hash"
        default: throw Unsupported(Note.hashing)
        }
    }
}
