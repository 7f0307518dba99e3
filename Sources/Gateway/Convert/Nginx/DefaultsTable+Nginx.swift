extension DefaultsTable {
    /// Defaults that depend on other lines, such as the `Host` for backends, are written where those are converted.
    static let nginx = DefaultsTable(
        program: "nginx",
        rows: [
            Row(.gateway, "clients.timeouts.head", "1m", slowClients),
            Row(.gateway, "clients.timeouts.minimumBytesPerSecond", 0, slowClients),
            Row(.gateway, "tracing.requestId", "keep", "backends get the client's X-Request-Id"),
            addressFamilyCheck,
            Row(.upstream, "health.type", "none", "only requests show that a backend has failed"),
            Row(
                .httpUpstream, "timeouts.keepAlive", "0s",
                "each request gets a new connection; remove the key to reuse them"),
            Row(.singleUpstream, "timeouts.connect", "1m", "the only backend may be slow to accept a connection"),
            Row(.tcpUpstream, "closeConnectionsAfter", "never", "connections outlast changes of the backends"),
            Row(.proxyRoute, "retryPolicy.statuses", .list([]), "a backend's errors are passed on"),
            Row(.proxyRoute, "buffering", true, "backends get complete requests with a Content-Length"),
            Row(.proxyRoute, "limits.bodyBytes", "1m", "larger uploads get 413"),
            Row(.tcpListener, "idleTimeout", "10m", "silent connections are closed"),
        ])

    private static let slowClients: String = "clients may be slow"
}
