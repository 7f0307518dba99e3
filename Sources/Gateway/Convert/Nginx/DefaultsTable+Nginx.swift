extension DefaultsTable {
    /// Defaults that depend on other lines, such as the `Host` for backends, are written where those are converted.
    static let nginx = DefaultsTable(
        program: "nginx",
        rows: [
            Row(.upstream, "health.type", "none", "only requests show that a backend has failed"),
            Row(
                .httpUpstream, "timeouts.keepAlive", "0s",
                "each request gets a new connection; remove the key to reuse them"),
            Row(.proxyRoute, "retryPolicy.statuses", .list([]), "a backend's errors are passed on"),
            Row(.proxyRoute, "buffering", true, "backends get complete requests with a Content-Length"),
            Row(.proxyRoute, "limits.bodyBytes", "1m", "larger uploads get 413"),
            Row(.tcpListener, "idleTimeout", "10m", "silent connections are closed"),
        ])
}
