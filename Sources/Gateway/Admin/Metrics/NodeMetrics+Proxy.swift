import HTTP
import Model
import State
import TLS
import VirtualIPModel

/// Writes the node-wide proxy metrics, which are not broken down by upstream.
extension NodeMetrics {
    func write(requests page: inout PrometheusTextWriter) {
        page.counter(
            "gwnode_requests_total", "Requests whose headers were read, including rejected ones.", proxy.requests)
        page.family(
            "gwnode_responses_total", .counter, "Final responses by status class; 1xx counts tunnels.",
            proxy.responses.enumerated().map { .init(Double($1), ("class", "\($0 + 1)xx")) })
        page.counter("gwnode_retries_total", "Retries of requests on another backend.", proxy.retries)
        page.counter(
            "gwnode_responses_cut_short_total", "Responses aborted before they were complete.", proxy.truncatedResponses
        )
        page.counter("gwnode_client_received_bytes_total", "Bytes received from clients.", proxy.bytesReceived)
        page.counter("gwnode_client_sent_bytes_total", "Bytes sent to clients.", proxy.bytesSent)
        page.counter(
            "gwnode_client_connections_accepted_total", "Connections accepted from clients.", proxy.connectionsAccepted)
        page.counter(
            "gwnode_client_connections_refused_total", "Connections refused because a limit was reached.",
            proxy.connectionsRefused)
        page.counter("gwnode_http2_requests_total", "Requests received over HTTP/2.", proxy.http2Requests)
        page.gauge("gwnode_http2_connections", "Open HTTP/2 client connections.", proxy.http2Connections)
        page.family(
            "gwnode_http2_floods_total", .counter,
            "HTTP/2 connections closed because the client flooded them with cheap frames, by kind of flood.",
            HTTP2FloodKind.allCases.map { .init(Double(proxy.floods[$0] ?? 0), ("kind", "\($0.name)")) })
        page.family(
            "gwnode_compression_bytes_total", .counter, "Response body bytes before and after compression.",
            [
                .init(Double(proxy.compressionInputBytes), ("stage", "before")),
                .init(Double(proxy.compressionOutputBytes), ("stage", "after")),
            ])
        page.counter(
            "gwnode_compression_skipped_total",
            "Responses sent uncompressed for lack of compressors or because of overload.",
            proxy.compressionsSkipped)
        page.family(
            "gwnode_cache_requests_total", .counter,
            "Requests to routes with caching enabled, by result: hit, miss or bypass.",
            [
                .init(Double(proxy.cacheHits), ("result", "hit")),
                .init(Double(proxy.cacheMisses), ("result", "miss")),
                .init(Double(proxy.cachePasses), ("result", "bypass")),
            ])
        page.counter(
            "gwnode_cache_revalidated_total", "Cache misses for which the backend revalidated the stale response.",
            proxy.cacheRevalidations)
        page.family(
            "gwnode_cache_node_requests_total", .counter,
            "Fetches from the cache of another node, by result: done or failed.",
            [
                .init(Double(proxy.peerFetchesSucceeded), ("result", "done")),
                .init(Double(proxy.peerFetchesFailed), ("result", "failed")),
            ])
        page.gauge("gwnode_cache_responses", "Responses in the cache.", proxy.cachedResponses)
        page.gauge("gwnode_cache_bytes", "Memory used by the cache, in bytes.", proxy.cachedBytes)
    }

    func write(buffering page: inout PrometheusTextWriter) {
        page.family(
            "gwnode_buffering_bytes", .gauge, "Space taken by buffered bodies, by medium: memory or disk.",
            [
                .init(Double(proxy.buffering.memoryBytes), ("medium", "memory")),
                .init(Double(proxy.buffering.diskBytes), ("medium", "disk")),
            ])
        page.gauge("gwnode_buffering_files", "Temporary files of buffered bodies.", proxy.buffering.files)
        page.counter(
            "gwnode_buffering_responses_throttled_total",
            "Buffered responses whose backend had to wait for the client, for lack of disk space.",
            proxy.responseBuffersFilled)
        page.counter(
            "gwnode_mirrors_skipped_total",
            "Requests not mirrored because they were too large or too many mirrors were in flight.",
            proxy.mirrorsSkipped)
    }

    /// Writes the metrics for TLS handshakes, PROXY headers and certificates.
    func write(handshakes page: inout PrometheusTextWriter) {
        page.family(
            "gwnode_tls_handshakes_total", .counter, "Completed TLS handshakes with clients: full or resumed.",
            [
                .init(Double(proxy.handshakes), ("kind", "full")),
                .init(Double(proxy.resumedHandshakes), ("kind", "resumed")),
            ])
        page.family(
            "gwnode_tls_handshakes_failed_total", .counter, "Failed TLS handshakes with clients, by reason.",
            InboundTLSFailure.allCases.map { .init(Double(proxy.failedHandshakes[$0] ?? 0), ("reason", $0.name)) })
        page.counter(
            "gwnode_proxy_protocol_connections_total", "Connections that started with a PROXY header.",
            proxy.proxyHeaders)
        page.family(
            "gwnode_proxy_protocol_refused_total", .counter,
            "Connections refused for a missing or invalid PROXY header, by reason.",
            ProxyHeaderError.allCases.map {
                .init(Double(proxy.refusedProxyHeaders[$0] ?? 0), ("reason", $0.name))
            })
        page.family(
            "gwnode_tls_backend_handshakes_total", .counter,
            "TLS handshakes with backends: full, resumed or failed.",
            [
                .init(Double(proxy.backendHandshakes), ("kind", "full")),
                .init(Double(proxy.resumedBackendHandshakes), ("kind", "resumed")),
                .init(Double(proxy.failedBackendHandshakes), ("kind", "failed")),
            ])
        page.gauge(
            "gwnode_certificate_problems", "Certificate and key files that this node cannot use.",
            status.localReport.problems.count)
        let managed = status.configuration?.managedNames().map(\.name) ?? []
        let state = status.state.certificates
        let issued = managed.compactMap { name in
            state.entries[name].map {
                CertificateExpiry(file: name, seconds: Int($0.notAfterSeconds), startSeconds: Int($0.notBeforeSeconds))
            }
        }
        let earliest = Dictionary((certificates + issued).map { ($0.file, $0) }) { $0.seconds < $1.seconds ? $0 : $1 }
            .values.sorted { $0.file < $1.file }
        page.family(
            "gwnode_certificate_expiration_timestamp_seconds", .gauge,
            "Expiry time of each certificate in use, in seconds since the Unix epoch.",
            earliest.map { .init(Double($0.seconds), ("file", $0.file)) })
        page.family(
            "gwnode_certificate_start_timestamp_seconds", .gauge,
            "Start of the validity of each certificate in use, in seconds since the Unix epoch. Absent for CAs.",
            earliest.compactMap { expiry in expiry.startSeconds.map { .init(Double($0), ("file", expiry.file)) } })
        page.family(
            "gwnode_revocation_list_next_update_timestamp_seconds", .gauge,
            "Time at which a listener's first revocation list is due to be replaced, in seconds since the Unix epoch.",
            revocationListUpdates.sorted { $0.key < $1.key }.map { .init(Double($0.value), ("file", $0.key)) })
        page.family(
            "gwnode_acme_certificate_renewal_timestamp_seconds", .gauge,
            "Renewal time of each ACME certificate, in seconds since the Unix epoch; 0 until it is issued.",
            managed.map { .init(Double(state.entries[$0]?.renewalSeconds ?? 0), ("name", $0)) })
        page.family(
            "gwnode_acme_certificate_failures", .gauge,
            "Consecutive failed attempts to obtain an ACME certificate, by name.",
            managed.map { .init(Double(state.failures[$0]?.count ?? 0), ("name", $0)) })
    }

    func write(movedConnections page: inout PrometheusTextWriter) {
        page.family(
            "gwnode_client_connections_moved_total", .counter,
            "Client connections that migrated to another node (away), to this node (here), or were lost (lost).",
            [
                .init(Double(proxy.moved.away), ("direction", "away")),
                .init(Double(proxy.moved.here), ("direction", "here")),
                .init(Double(proxy.moved.lost), ("direction", "lost")),
            ])
        page.gauge(
            "gwnode_client_connections_guarded",
            "Open client connections that would migrate to another node if this process were killed.",
            proxy.moved.guarded)
        page.family(
            "gwnode_client_connections_rebuilt_total", .counter,
            "Client connections of a failed machine, by outcome: rebuilt on this node (here), terminated with notice "
                + "to the client (ended), or already closed by the client (gone).",
            [
                .init(Double(proxy.rebuilt.here), ("outcome", "here")),
                .init(Double(proxy.rebuilt.ended), ("outcome", "ended")),
                .init(Double(proxy.rebuilt.gone), ("outcome", "gone")),
            ])
        page.gauge(
            "gwnode_client_connections_known",
            "Client connections of other nodes that this node could try to rebuild.",
            proxy.rebuilt.known)
        page.counter(
            "gwnode_connection_records_sent_total",
            "Client connection records sent to other nodes.",
            proxy.rebuilt.shared)
        page.counter(
            "gwnode_connection_records_refused_total",
            "Connection records from other nodes dropped for lack of capacity.",
            proxy.rebuilt.refused)
    }

    func write(connections page: inout PrometheusTextWriter) {
        page.counter("gwnode_upstream_connects_total", "Connections opened to backends.", proxy.backendConnects)
        page.counter(
            "gwnode_access_log_dropped_total",
            "Access log lines dropped because they could not be written fast enough.",
            proxy.accessLogDropped)
        page.counter("gwnode_trace_spans_exported_total", "Spans that the collector has accepted.", proxy.spansExported)
        page.counter(
            "gwnode_trace_spans_dropped_total", "Spans that the collector refused or did not take in time.",
            proxy.spansDropped)
        page.gauge("gwnode_requests_active", "Requests in flight, including tunnels.", proxy.activeRequests)
        page.gauge("gwnode_client_connections", "Open client connections.", proxy.clientConnections)
        page.gauge("gwnode_upstream_connections", "Open connections to backends.", proxy.backendConnections)
        page.gauge(
            "gwnode_upstream_streams", "Requests in flight to backends over multiplexed HTTP/2 connections.",
            proxy.backendStreams)
    }
}
