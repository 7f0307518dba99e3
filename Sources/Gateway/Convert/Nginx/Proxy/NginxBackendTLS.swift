import Posix

/// Translates the `proxy_ssl_` or `grpc_ssl_` directives into the keys of an upstream.
struct NginxBackendTLS {
    let scope: NginxScope
    let prefix: String

    func settings(for target: String) -> Members {
        let verifies = scope.isOn("\(prefix)_ssl_verify")
        var tls: Members = verifies ? ["authority": file("trusted_certificate")] : ["verify": false]
        if scope.isOn("\(prefix)_ssl_server_name") || verifies {
            tls["serverName"] = serverName(for: target).map(Setting.text)
        }
        tls["certificate"] = file("certificate").map { ["certificate": $0, "key": file("certificate_key")] }
        if let line = scope.last("\(prefix)_ssl_protocols")?.used(), !line.arguments.contains("TLSv1.2") {
            if line.arguments.contains("TLSv1.3") {
                tls["minimumVersion"] = "1.3"
            } else {
                line.fail("backends need at least TLS 1.2")
            }
        }
        // The gateway's own timeout is too short for a slow handshake.
        return ["tls": .object(tls), "timeouts": ["connect": "1m"]]
    }

    private func file(_ name: String) -> Setting? {
        guard let line = scope.last("\(prefix)_ssl_\(name)") else { return nil }
        if line.value.contains(where: "$:".contains) {
            line.fail("only files are converted; see docs/security/tls.md")
            return nil
        }
        return .text(line.file)
    }

    private func serverName(for target: String) -> String? {
        guard let line = scope.last("\(prefix)_ssl_name")?.used(), line.value != "$proxy_host" else {
            // nginx uses the name of an upstream block, and not those of its servers.
            return scope.blocks[0].all("upstream", withValue: target).isEmpty ? nil : target
        }
        let name = scope.template(line.value, captures: ["http_host": "{host}"])
        if let name, !name.contains("{") { return IPAddress(name) == nil ? name : nil }
        let hosts = scope.serverBlock.map(NginxServerNames.hosts) ?? []
        if name == "{host}", hosts.count == 1, !hosts[0].hasPrefix("*") { return hosts[0] }
        line.fail("the name cannot depend on the request; give each host an upstream with `tls.serverName`")
        return nil
    }
}
