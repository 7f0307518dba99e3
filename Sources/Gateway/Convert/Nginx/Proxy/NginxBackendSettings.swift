/// The timeouts, retries and buffering of a location with a backend.
struct NginxBackendSettings {
    let scope: NginxScope
    let prefix: String

    func members() -> Members { ["timeouts": timeouts().unlessEmpty, "buffering": buffering()] + retries() }

    private func timeouts() -> Members {
        let read = scope.last("\(prefix)_read_timeout")?.duration(unit: "s")
        var idle = read
        // The gateway has one timeout for both directions.
        if let send = scope.last("\(prefix)_send_timeout")?.duration(unit: "s"), send.count > read?.count ?? 60_000 {
            idle = send
        }
        return [
            "connect": scope.timeout("\(prefix)_connect_timeout"), "response": read?.timeout, "idle": idle?.timeout,
        ]
    }

    /// Returns nil for the default of nginx.
    private func buffering() -> Setting? {
        if prefix == "grpc" { return false }
        // Requests to FastCGI are always buffered.
        let requests = scope.isOn("\(prefix)_request_buffering", default: true) || prefix == "fastcgi"
        let responses = scope.isOn("\(prefix)_buffering", default: true)
        if requests != responses { return ["requests": .flag(requests), "responses": .flag(responses)] }
        return requests ? nil : false
    }

    /// Whether a request that has timed out goes to another backend, which the gateway does only with `tryTimeout`.
    private var retriesAfterTimeout: Bool {
        guard scope.last("\(prefix)_next_upstream")?.arguments.contains("timeout") ?? true,
            let line = scope.last("\(prefix)_pass"), let target = try? NginxProxyTarget(line, in: scope)
        else { return false }
        return scope.blocks[0].all("upstream", withValue: target.authority).contains { $0.all("server").count > 1 }
    }

    private func retries() -> Members {
        var settings = Members()
        if retriesAfterTimeout {
            settings["retryPolicy", "tryTimeout"] = scope.timeout("\(prefix)_read_timeout") ?? "1m"
        }
        if let line = scope.last("\(prefix)_next_upstream_tries")?.used(), let tries = Int(line.value), tries > 0 {
            settings["retries"] = .number(min(tries - 1, 10))
        }
        if let line = scope.last("\(prefix)_next_upstream_timeout"), line.value != "0" {
            line.report("retries are limited by number, not by time; see `timeouts.total`")
        }
        guard let line = scope.last("\(prefix)_next_upstream")?.used() else { return settings }
        if line.arguments.contains("off") { return ["retries": 0] }
        let statuses = line.arguments.compactMap { Int($0.removing(prefix: "http_") ?? "") }.distinct
        settings["retryPolicy", "statuses"] = .list(statuses.filter { $0 >= 500 }.map(Setting.number))
        if statuses.contains(where: { $0 < 500 }) {
            line.report("clients get a backend's 403, 404 or 429, and no other backend is tried")
        }
        if line.arguments.contains("non_idempotent") {
            line.report("a POST or PATCH that has reached a backend is not retried")
        }
        return settings
    }
}
