import TLS
import VirtualIP

/// Writes the node-wide proxy metrics, which are not broken down by upstream.
extension NodeMetrics {
    func write(requests page: inout MetricsText) {
        page.counter("gwnode_requests_total", "Requests whose head was read, refused ones included.", proxy.requests)
        page.family(
            "gwnode_responses_total", .counter, "Final responses by the class of their status, 1xx being tunnels.",
            proxy.responses.enumerated().map { .init(Double($1), ("class", "\($0 + 1)xx")) })
        page.counter("gwnode_retries_total", "Attempts at a further backend.", proxy.retries)
        page.counter("gwnode_responses_cut_short_total", "Responses that could not be completed.", proxy.cutShort)
        page.counter("gwnode_client_received_bytes_total", "Bytes received from clients.", proxy.bytesReceived)
        page.counter("gwnode_client_sent_bytes_total", "Bytes sent to clients.", proxy.bytesSent)
        page.counter(
            "gwnode_client_connections_accepted_total", "Connections accepted from clients.", proxy.connectionsAccepted)
        page.counter(
            "gwnode_client_connections_refused_total", "Connections refused because a limit was reached.",
            proxy.connectionsRefused)
        page.counter("gwnode_http2_requests_total", "Requests that came over HTTP/2.", proxy.http2Requests)
        page.gauge("gwnode_http2_connections", "Open connections of clients that speak HTTP/2.", proxy.http2Connections)
        page.family(
            "gwnode_http2_floods_total", .counter,
            "HTTP/2 connections ended because the client sent too much that costs it little, by what it was.",
            FloodKind.allCases.map { .init(Double(proxy.floods[$0] ?? 0), ("kind", "\($0.name)")) })
        page.family(
            "gwnode_compression_bytes_total", .counter, "Bytes of response bodies before and after their compression.",
            [
                .init(Double(proxy.compressedFrom), ("stage", "before")),
                .init(Double(proxy.compressedTo), ("stage", "after")),
            ])
        page.counter(
            "gwnode_compression_skipped_total", "Responses sent uncompressed because all compressors were in use.",
            proxy.uncompressed)
        page.family(
            "gwnode_cache_requests_total", .counter,
            "Requests for routes with a cache: answered by it (hit), by a backend for it (miss), and past it (bypass).",
            [
                .init(Double(proxy.cacheHits), ("result", "hit")),
                .init(Double(proxy.cacheMisses), ("result", "miss")),
                .init(Double(proxy.cachePasses), ("result", "bypass")),
            ])
        page.counter(
            "gwnode_cache_revalidated_total", "Cache misses where the backend confirmed the old response.",
            proxy.cacheRefreshes)
        page.family(
            "gwnode_cache_node_requests_total", .counter,
            "Responses that this node wanted from the cache of another one: those that it got (done), and others (failed).",
            [
                .init(Double(proxy.nodeFetchesDone), ("result", "done")),
                .init(Double(proxy.nodeFetchesFailed), ("result", "failed")),
            ])
        page.gauge("gwnode_cache_responses", "Responses in the cache.", proxy.cachedAnswers)
        page.gauge("gwnode_cache_bytes", "Memory of the cache.", proxy.cachedBytes)
    }

    /// Writes the metrics for TLS handshakes, PROXY headers and certificates.
    func write(beginnings page: inout MetricsText) {
        page.family(
            "gwnode_tls_handshakes_total", .counter, "Handshakes with clients, in full or by a session from before.",
            [
                .init(Double(proxy.handshakes), ("kind", "full")),
                .init(Double(proxy.resumedHandshakes), ("kind", "resumed")),
            ])
        page.family(
            "gwnode_tls_handshakes_failed_total", .counter, "Handshakes with clients that failed, by the reason.",
            HandshakeFault.allCases.map { .init(Double(proxy.failedHandshakes[$0] ?? 0), ("reason", $0.name)) })
        page.counter(
            "gwnode_proxy_protocol_connections_total", "Connections that began with a PROXY header.",
            proxy.introductions)
        page.family(
            "gwnode_proxy_protocol_refused_total", .counter,
            "Connections refused for what came instead of a PROXY header, by the reason.",
            ProxyHeaderFault.allCases.map {
                .init(Double(proxy.refusedIntroductions[$0] ?? 0), ("reason", $0.name))
            })
        page.family(
            "gwnode_tls_backend_handshakes_total", .counter,
            "Handshakes with backends, in full or by a session from before, and those that failed.",
            [
                .init(Double(proxy.backendHandshakes), ("kind", "full")),
                .init(Double(proxy.resumedBackendHandshakes), ("kind", "resumed")),
                .init(Double(proxy.failedBackendHandshakes), ("kind", "failed")),
            ])
        page.gauge(
            "gwnode_certificate_problems", "Certificates and keys in files that this node can not use.",
            status.ownReport.problems.count)
        page.family(
            "gwnode_certificate_expiration_timestamp_seconds", .gauge,
            "When each certificate ends that is in force, in seconds since 1970.",
            Dictionary(certificates.map { ($0.file, $0.seconds) }, uniquingKeysWith: min)
                .sorted { $0.key < $1.key }.map { .init(Double($0.value), ("file", $0.key)) })
        let managed = status.configuration?.managedNames().map(\.name) ?? []
        let state = status.state.certificates
        page.family(
            "gwnode_acme_certificate_renewal_timestamp_seconds", .gauge,
            "When each certificate from an ACME server is renewed, in seconds since 1970; 0 before there is one.",
            managed.map { .init(Double(state.entries[$0]?.renewalSeconds ?? 0), ("name", $0)) })
        page.family(
            "gwnode_acme_certificate_failures", .gauge,
            "Attempts in a row that brought no certificate, by its name.",
            managed.map { .init(Double(state.failures[$0]?.count ?? 0), ("name", $0)) })
    }

    func write(movedConnections page: inout MetricsText) {
        page.family(
            "gwnode_client_connections_moved_total", .counter,
            "Open connections of clients that went on at another node, came from there, or ended on the way.",
            [
                .init(Double(proxy.moved.away), ("direction", "away")),
                .init(Double(proxy.moved.here), ("direction", "here")),
                .init(Double(proxy.moved.lost), ("direction", "lost")),
            ])
        page.gauge(
            "gwnode_client_connections_guarded",
            "Open connections of clients that would go on at another node if this process were killed.",
            proxy.moved.guarded)
        page.family(
            "gwnode_client_connections_rebuilt_total", .counter,
            "Connections of clients of a machine that died: those that went on here, those whose clients were told that they "
                + "ended, and those that their clients had ended.",
            [
                .init(Double(proxy.rebuilt.here), ("outcome", "here")),
                .init(Double(proxy.rebuilt.ended), ("outcome", "ended")),
                .init(Double(proxy.rebuilt.gone), ("outcome", "gone")),
            ])
        page.gauge(
            "gwnode_client_connections_known",
            "Connections of other nodes' clients that this node could try to go on with.",
            proxy.rebuilt.known)
        page.counter(
            "gwnode_connection_records_sent_total",
            "Records of clients' connections that were shared with other nodes.",
            proxy.rebuilt.shared)
        page.counter(
            "gwnode_connection_records_refused_total", "Records of other nodes for which there was no room.",
            proxy.rebuilt.refused)
    }

    func write(connections page: inout MetricsText) {
        page.counter("gwnode_upstream_connects_total", "Connections opened to backends.", proxy.upstreamConnects)
        page.counter(
            "gwnode_access_log_dropped_total", "Lines of the access log that came faster than they could be written.",
            proxy.accessLogDropped)
        page.gauge("gwnode_requests_active", "Requests under way, tunnels included.", proxy.activeRequests)
        page.gauge("gwnode_client_connections", "Open connections of clients.", proxy.clientConnections)
        page.gauge("gwnode_upstream_connections", "Open connections to backends.", proxy.upstreamConnections)
        page.gauge(
            "gwnode_upstream_streams", "Requests to backends over HTTP/2, which share connections.",
            proxy.upstreamStreams)
    }
}
