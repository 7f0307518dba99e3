extension DefaultsTable {
    static let haproxy = DefaultsTable(
        program: "HAProxy",
        rows: [
            Row(.gateway, "clients.limits.bodyBytes", .largestBody, "uploads may have any size"),
            Row(.gateway, "clients.limits.requestLineBytes", "16KiB", "a URL may fill the buffer"),
            Row(.gateway, "clients.timeouts.minimumBytesPerSecond", 0, "bodies may move at any rate"),
            Row(.gateway, "clients.halfClose", "allow", "a request goes on after its client has closed"),
            Row(.gateway, "tracing.requestId", "keep", "backends get the client's X-Request-Id"),
            Row(.tcpListener, "idleTimeout", "168h", noTimeout),
            Row(.httpUpstream, "timeouts.response", "168h", noTimeout),
            Row(.httpUpstream, "timeouts.idle", "168h", noTimeout),
            addressFamilyCheck,
            Row(.upstream, "health", ["type": "none"], "only servers with `check` are checked"),
            Row(.checkedUpstream, "health.interval", "2s", "checks are 2 s apart"),
            Row(.checkedUpstream, "health.fall", 3, "a server is down after three failed checks"),
            Row(.checkedUpstream, "health.lastResort", false, "a server that is down gets no traffic"),
            Row(.balancedUpstream, "ejection.maximumPercent", 0, "failed requests take no server out"),
            Row(.tcpUpstream, "algorithm", "round-robin", "servers take turns"),
            Row(.tcpUpstream, "closeConnectionsAfter", "never", "connections outlast failed checks"),
            Row(.proxyRoute, "retryPolicy.statuses", .list([]), "a backend's errors are passed on"),
        ])

    private static let noTimeout: String = "a timeout that is not set never expires"
}
