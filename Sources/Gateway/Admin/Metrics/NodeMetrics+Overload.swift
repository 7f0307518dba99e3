import Model

extension NodeMetrics {
    func write(overload page: inout PrometheusTextWriter) {
        let overload: OverloadStatistics = proxy.overload
        page.gauge("gwnode_memory_bytes", "Memory of the process and its sockets.", overload.memoryBytes)
        page.gauge("gwnode_memory_budget_bytes", "The node's memory budget (limits.memory).", overload.budgetBytes)
        page.gauge("gwnode_tcp_memory_bytes", "Memory in the queues of TCP sockets.", overload.tcpMemoryBytes)
        page.gauge(
            "gwnode_tcp_memory_limit_bytes", "The kernel's limit for TCP sockets (net.ipv4.tcp_mem).",
            overload.tcpMemoryLimitBytes)
        page.gauge("gwnode_client_connections_limit", "Maximum number of client connections.", overload.maxConnections)
        page.gauge(
            "gwnode_backend_connections_limit", "Maximum number of backend connections.", overload.maxBackendConnections
        )
        page.family(
            "gwnode_busy_ratio", .gauge, "Share of the available processor time that the node used in the last 2 s.",
            [.init(Double(status.localVitals.load?.busyPercent ?? 0) / 100)])
        page.gauge(
            "gwnode_overload_stage",
            "Memory stage: 0 normal, 1 shrinking, 2 skipping compression, 3 closing idle, 4 refusing, 5 aborting.",
            overload.stage.rawValue)
        page.family(
            "gwnode_overload_shed_total", .counter, "Connections and requests shed, by scarce resource and action.",
            ShedReason.allCases.map { reason in
                .init(
                    Double(overload.shed[reason] ?? 0), ("resource", reason.labels.resource),
                    ("action", reason.labels.action))
            })
    }
}
