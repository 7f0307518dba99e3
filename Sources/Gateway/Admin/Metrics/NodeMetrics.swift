import HTTP
import Model
import Posix
import Raft
import State
import Synchronization
import TLS

/// The values of all metrics of one node at one moment. The `GET /metrics` page is rendered from them.
package struct NodeMetrics: Sendable {

    package var name: String
    package var version: String
    package var status: ClusterStatusInputs
    package var raft: RaftCoreStatus?
    package var proxy: ProxyStatistics
    /// The statistics of each upstream, in configuration order.
    package var upstreams: [(name: String, stats: UpstreamStats)]
    /// The label and statistics of each route, in configuration order.
    package var routes: [(label: String, stats: RouteStats)] = []
    package var tcpListeners: [(name: String, stats: TCPListenerStats)] = []
    /// The number of requests that each rate limit rejected, or would have rejected if it were not a dry run.
    package var rateLimits: [(limit: RateLimit, refused: UInt64)] = []
    package var backends: [BackendKey: BackendStats]
    /// The time from writing a batch of Raft log entries until it is durable.
    package var fsyncDurations: LatencyHistogram
    /// The heartbeat round-trip times to each peer, measured while this node was the leader.
    package var heartbeatRoundTrips: [NodeID: LatencyHistogram]
    package var process: ProcessUsage
    /// The expiry times of the certificates in use.
    package var certificates: [CertificateExpiry] = []
    /// The time at which each file with revocation lists is due to be replaced, in seconds since the Unix epoch.
    package var revocationListUpdates: [String: Int] = [:]
    package var totals = TrafficTotals()
    package var failing: [FailingTraffic] = []
    package var crashes: [CrashReport] = []

    package init(
        name: String, version: String, status: ClusterStatusInputs, raft: RaftCoreStatus?, proxy: ProxyStatistics,
        upstreams: [(name: String, stats: UpstreamStats)], backends: [BackendKey: BackendStats],
        fsyncDurations: LatencyHistogram, heartbeatRoundTrips: [NodeID: LatencyHistogram], process: ProcessUsage
    ) {
        self.name = name
        self.version = version
        self.status = status
        self.raft = raft
        self.proxy = proxy
        self.upstreams = upstreams
        self.backends = backends
        self.fsyncDurations = fsyncDurations
        self.heartbeatRoundTrips = heartbeatRoundTrips
        self.process = process
    }

    package var text: String { text(.all) }

    func text(_ filter: MetricsFilter) -> String {
        var page = PrometheusTextWriter(filter)
        page.family(
            "gwnode_info", .gauge, "The cluster, name and version of this node, as labels.",
            [.init(1, ("cluster", status.cluster), ("node", name), ("version", version))])
        write(requests: &page)
        write(buffering: &page)
        write(handshakes: &page)
        write(movedConnections: &page)
        write(connections: &page)
        write(upstreams: &page)
        write(routes: &page)
        write(outcomes: &page)
        write(consumers: &page)
        write(tcpListeners: &page)
        page.family(
            "gwnode_rate_limited_requests_total", .counter,
            "Requests that a rate limit rejected, or would have rejected if it were not a dry run.",
            rateLimits.map {
                .init(Double($0.refused), ("limit", $0.limit.name), ("dry_run", "\($0.limit.isDryRun)"))
            })
        let document = status.document()
        write(backends: &page, of: document)
        write(overload: &page)
        write(forwarding: &page, of: document)
        page.gauge(
            "gwnode_failover_tolerated_failures",
            "Machines that can fail now, whichever they are, while clients are still served.",
            document.failover?.toleratedFailures ?? 0)
        write(cluster: &page)
        write(process: &page)
        return page.text
    }

    private func write(upstreams page: inout PrometheusTextWriter) {
        func family(_ name: String, _ help: String, _ value: (UpstreamStats) -> UInt64) {
            page.family(
                name, .counter, help,
                upstreams.map { .init(Double(value($0.stats)), ("upstream", $0.name)) })
        }
        page.family(
            "gwnode_upstream_responses_total", .counter,
            "Final responses on the upstream's routes by status class, including refusals; 1xx counts tunnels.",
            upstreams.flatMap { upstream in
                zip(upstream.stats.responses, upstream.stats.localResponses).map(+).enumerated().map { index, count in
                    .init(Double(count), ("upstream", upstream.name), ("class", "\(index + 1)xx"))
                }
            })
        page.family(
            "gwnode_upstream_forwarded_total", .counter,
            "Requests that were sent to a backend or found none, by upstream and the status class of the response.",
            upstreams.flatMap { upstream in
                upstream.stats.responses.enumerated().map { index, count in
                    .init(Double(count), ("upstream", upstream.name), ("class", "\(index + 1)xx"))
                }
            })
        page.family(
            "gwnode_upstream_failures_total", .counter,
            "Requests that got no complete response from a backend, by the reason shown in the access log.",
            upstreams.flatMap { upstream in
                RequestFailureReason.allCases.filter { $0 != .noRoute && $0 != .fileUnavailable }.map { reason in
                    .init(
                        Double(upstream.stats.failures[reason.rawValue]), ("upstream", upstream.name),
                        ("reason", "\(reason.name)"))
                }
            })
        page.family(
            "gwnode_upstream_grpc_calls_total", .counter,
            "Finished gRPC calls by upstream and gRPC status. An upstream appears after its first call.",
            upstreams.filter { $0.stats.grpcCalls.contains { $0 > 0 } }.flatMap { upstream in
                zip(GRPCStatus.allCases, upstream.stats.grpcCalls).map { status, count in
                    .init(Double(count), ("upstream", upstream.name), ("status", "\(status.name)"))
                }
            })
        page.histograms(
            "gwnode_upstream_request_duration_seconds",
            "Time from the request headers to the last byte of the backend's response, or to the failure.",
            upstreams.map { ([("upstream", $0.name)], $0.stats.durations) })
        family("gwnode_upstream_retries_total", "Retries of requests on another backend.", \.retries)
        family(
            "gwnode_upstream_retries_refused_total", "Requests not retried because the retry budget was exhausted.",
            \.retriesRefused)
        family(
            "gwnode_upstream_hedges_total", "Hedged requests: sent to a second backend because the first was slow.",
            \.hedges)
        family(
            "gwnode_upstream_hedges_won_total", "Hedged requests whose response came from the second backend.",
            \.hedgesWon)
        page.family(
            "gwnode_upstream_requests_waiting", .gauge, "Requests currently queued for the upstream.",
            upstreams.map { .init(Double($0.stats.queued), ("upstream", $0.name)) })
        family(
            "gwnode_upstream_requests_refused_total", "Requests that got 503 because the queue was full.", \.refused)
        family(
            "gwnode_upstream_queue_timeouts_total", "Requests that got 503 because they timed out in the queue.",
            \.queueTimeouts)
        family(
            "gwnode_upstream_abandoned_total",
            "Requests that ended without a response because the client disconnected.",
            \.abandoned)
        family(
            "gwnode_upstream_received_bytes_total", "Bytes received from clients for finished requests.",
            \.bytesReceived)
        family("gwnode_upstream_sent_bytes_total", "Bytes sent to clients for finished requests.", \.bytesSent)
    }

    private func write(backends page: inout PrometheusTextWriter, of document: StatusDocument) {
        page.family(
            "gwnode_upstream_desired_backends", .gauge, "Number of backends that autoscaling wants for the upstream.",
            document.upstreams.compactMap { upstream in
                upstream.scaling?.desired.map { PrometheusTextWriter.Sample(Double($0), ("upstream", upstream.name)) }
            })
        page.family(
            "gwnode_upstream_usable_backends", .gauge, "Backends that are healthy and neither draining nor disabled.",
            document.upstreams.map { upstream in
                let usable = upstream.backends.count { $0.healthy && $0.mode == BackendAdminMode.enabled.rawValue }
                return .init(Double(usable), ("upstream", upstream.name))
            })
        write(names: &page, of: document.upstreams)
        let counts = backends.sorted { $0.key < $1.key }
        func labels(_ key: BackendKey) -> [(name: String, value: String)] {
            [("upstream", key.upstream), ("backend", key.address.description)]
        }
        func samples(_ value: (BackendStats) -> Int) -> [PrometheusTextWriter.Sample] {
            counts.map { key, count in
                var sample = PrometheusTextWriter.Sample(Double(value(count)))
                sample.labels = labels(key)
                return sample
            }
        }
        page.family(
            "gwnode_backend_requests_total", .counter, "Requests sent to the backend by this node.",
            samples(\.requests))
        page.family(
            "gwnode_backend_failures_total", .counter,
            "Requests that got no response, timed out, or got an invalid response or a 5xx other than 501 and 505.",
            samples(\.failures))
        page.family(
            "gwnode_backend_failure_reasons_total", .counter,
            "Failed requests to the backend, by reason; reasons that never occurred are omitted.",
            counts.flatMap { key, count in
                PassiveHealthFailure.Kind.allCases.compactMap { kind in
                    guard let failures = count.failureKinds[kind], failures > 0 else { return nil }
                    var sample = PrometheusTextWriter.Sample(Double(failures))
                    sample.labels = labels(key) + [("reason", kind.name)]
                    return sample
                }
            })
        page.family(
            "gwnode_backend_ejections_total", .counter, "Times that this node's outlier detection ejected the backend.",
            samples(\.ejections))
        page.family(
            "gwnode_backend_requests_active", .gauge, "Requests in flight from this node to the backend.",
            samples(\.activeRequests))
        page.family(
            "gwnode_backend_ejected", .gauge, "1 while this node avoids the backend because requests to it failed.",
            samples { $0.isAvoided ? 1 : 0 })
        page.family(
            "gwnode_backend_healthy", .gauge, "1 if the cluster considers the backend healthy.",
            document.upstreams.flatMap { upstream in
                upstream.backends.map { backend in
                    .init(backend.healthy ? 1 : 0, ("upstream", upstream.name), ("backend", backend.address))
                }
            })
        page.family(
            "gwnode_backend_selected", .gauge, "1 for the backend that a failover upstream uses, 0 for its standbys.",
            document.upstreams.flatMap { upstream in
                upstream.backends.filter { $0.selected != nil }.map { backend in
                    .init(backend.selected == true ? 1 : 0, ("upstream", upstream.name), ("backend", backend.address))
                }
            })
        page.family(
            "gwnode_backend_enabled", .gauge, "1 if the backend is neither draining nor disabled.",
            document.upstreams.flatMap { upstream in
                upstream.backends.map { backend in
                    .init(
                        backend.mode == BackendAdminMode.enabled.rawValue ? 1 : 0, ("upstream", upstream.name),
                        ("backend", backend.address))
                }
            })
    }

    private func write(names page: inout PrometheusTextWriter, of upstreams: [StatusDocument.Upstream]) {
        let names = upstreams.flatMap { upstream in (upstream.names ?? []).map { (upstream.name, $0) } }
        func family(_ metric: String, _ help: String, _ value: (StatusDocument.Name) -> Int?) {
            page.family(
                metric, .gauge, help,
                names.compactMap { upstream, name in
                    value(name).map { .init(Double($0), ("upstream", upstream), ("name", name.name)) }
                })
        }
        family("gwnode_name_addresses", "Backend addresses that a DNS name resolves to.") { $0.addresses.count }
        family(
            "gwnode_name_answer_age_seconds", "Time since the last successful DNS response for the name.", \.ageSeconds)
        family("gwnode_name_failing", "1 if the last lookup of a DNS name returned no addresses.") {
            $0.problem == nil ? 0 : 1
        }
    }

    private func write(cluster page: inout PrometheusTextWriter) {
        let held = status.localReport.heldAddresses
        page.family(
            "gwnode_virtual_address_held", .gauge, "1 if this node holds the virtual address.",
            (status.configuration?.virtualAddresses ?? []).map { address in
                .init(held.contains(address) ? 1 : 0, ("address", address.description))
            })
        page.gauge(
            "gwnode_anycast", "1 if the cluster uses anycast, so that several nodes hold each virtual address.",
            status.configuration?.isAnycast == true ? 1 : 0)
        page.gauge("gwnode_config_revision", "Revision of the active configuration.", status.state.revision.number)
        let problems = status.currentProblems().all
        page.family(
            "gwnode_problems", .gauge, "Problems that `gwnode status` reports on this node, by severity.",
            ClusterProblem.Severity.allCases.map { severity in
                .init(Double(problems.count { $0.severity == severity }), ("severity", severity.name))
            })
        page.histograms(
            "gwnode_raft_fsync_duration_seconds", "Time from writing a batch of Raft log entries until it is durable.",
            [([], fsyncDurations)])
        page.histograms(
            "gwnode_raft_peer_round_trip_seconds",
            "Heartbeat round-trip time to the peer while this node is the leader.",
            heartbeatRoundTrips.sorted { $0.key < $1.key }.map { ([("peer", name(of: $0.key))], $0.value) })
        guard let raft else { return }
        page.gauge(
            "gwnode_drained", "1 if this node is drained: it leads and holds virtual addresses only if no other can.",
            status.state.drained.contains(status.node) ? 1 : 0)
        page.gauge(
            "gwnode_holds_alone", "1 if this node holds virtual addresses without a quorum.",
            status.localVitals.holdsAloneSince == nil ? 0 : 1)
        page.gauge("gwnode_raft_leader", "1 if this node is the leader.", raft.role == .leader ? 1 : 0)
        page.gauge(
            "gwnode_raft_leader_id", "ID of the leader known to this node; 0 if there is none.",
            raft.leader?.number ?? 0)
        page.gauge("gwnode_raft_quorum", "1 if this node knows that there is a quorum.", raft.hasQuorum ? 1 : 0)
        page.gauge("gwnode_raft_term", "Current Raft term of this node.", raft.term.number)
        page.gauge(
            "gwnode_raft_commit_index", "Highest log index that this node knows to be committed.", raft.commit.number)
        page.gauge("gwnode_raft_applied_index", "Highest log index applied on this node.", raft.applied.number)
        page.gauge(
            "gwnode_raft_storage_failed", "1 if this node cannot write to its data directory.",
            raft.storage == .failed ? 1 : 0)
        page.gauge("gwnode_raft_durable_index", "Highest log index synced to this node's disk.", raft.durable.number)
        page.gauge(
            "gwnode_raft_snapshot_index", "Highest log index included in the latest snapshot.", raft.snapshot.number)
        page.family(
            "gwnode_raft_lease_seconds", .gauge, "Remaining time of the leader lease; 0 without a lease.",
            [.init(raft.lease.map { ($0.validUntil - status.now).seconds } ?? 0)])
        page.family(
            "gwnode_raft_long_lease", .gauge, "1 while this node leads with a long lease for this reason.",
            LongLeaseStatus.Reason.allCases.map { reason in
                .init(status.localVitals.longLease?.reason == reason ? 1 : 0, ("reason", reason.rawValue))
            })
        page.family(
            "gwnode_raft_peer_connected", .gauge, "1 while a connection to the peer is open.",
            status.directory.members.filter { $0.id != status.node }.map { member in
                .init(status.connected.contains(member.id) ? 1 : 0, ("peer", member.name))
            })
    }

    private func name(of node: NodeID) -> String {
        status.directory.members.first { $0.id == node }?.name ?? "\(node)"
    }

    private func write(process page: inout PrometheusTextWriter) {
        page.family(
            "gwnode_crashes_total", .counter, "Crashes of this node's gateway and guard, counted across restarts.",
            CrashReport.Process.allCases.map { process in
                .init(Double(crashes.count { $0.process == process }), ("process", process.rawValue))
            })
        page.family(
            "process_cpu_seconds_total", .counter, "Total user and system CPU time, in seconds.",
            [.init(process.cpuTime.seconds)])
        page.gauge("process_resident_memory_bytes", "Resident memory size, in bytes.", process.residentBytes)
        page.gauge("process_open_fds", "Open file descriptors.", process.openDescriptors)
        page.gauge("process_max_fds", "Maximum number of open file descriptors.", process.maximumDescriptors)
        page.family(
            "process_start_time_seconds", .gauge, "Start time of the process, in seconds since the Unix epoch.",
            [.init(Double(process.startedAt.millisecondsSince1970) / 1000)])
    }

    /// The maximum number of routes that get their own time series, which keeps the metrics page short.
    package static let maximumRoutes = 1000

    /// Writes the per-route metrics. Routes that have had no requests are omitted.
    func write(routes page: inout PrometheusTextWriter) {
        let routes = routes.filter { $0.stats.requestCount > 0 }.prefix(NodeMetrics.maximumRoutes)
        page.family(
            "gwnode_route_responses_total", .counter,
            "Final responses by route and status class, from a backend or the gateway; 1xx counts tunnels.",
            routes.flatMap { route in
                route.stats.responses.enumerated().map { index, count in
                    .init(Double(count), ("route", route.label), ("class", "\(index + 1)xx"))
                }
            })
        page.family(
            "gwnode_route_abandoned_total", .counter,
            "Requests that ended without a response because the client disconnected.",
            routes.map { .init(Double($0.stats.abandoned), ("route", $0.label)) })
        page.histograms(
            "gwnode_route_request_duration_seconds", "Time from the request headers to the last byte of the response.",
            routes.map { ([("route", $0.label)], $0.stats.durationBuckets, $0.stats.totalDuration) },
            bounds: RouteStats.bucketBounds.map { "\($0.seconds)" })
    }

    func write(tcpListeners page: inout PrometheusTextWriter) {
        func samples(_ value: (TCPListenerStats) -> UInt64) -> [PrometheusTextWriter.Sample] {
            tcpListeners.map { .init(Double(value($0.stats)), ("listener", $0.name)) }
        }
        page.family("gwnode_tcp_connections", .gauge, "Open connections to a listener with forwardTo.", samples(\.open))
        page.family(
            "gwnode_tcp_connections_accepted_total", .counter, "Connections that a listener with forwardTo accepted.",
            samples(\.accepted))
        page.family(
            "gwnode_tcp_connections_ended_total", .counter, "TCP connections that have ended, by reason.",
            tcpListeners.flatMap { name, stats in
                TunnelEndReason.allCases.map { reason -> PrometheusTextWriter.Sample in
                    .init(Double(stats.ended[reason] ?? 0), ("listener", name), ("reason", "\(reason.name)"))
                }
            })
        page.family(
            "gwnode_tcp_received_bytes_total", .counter, "Bytes forwarded from TCP clients to backends.",
            samples(\.bytesReceived))
        page.family(
            "gwnode_tcp_sent_bytes_total", .counter, "Bytes forwarded from backends to TCP clients.",
            samples(\.bytesSent))
    }

    func write(outcomes page: inout PrometheusTextWriter) {
        page.family(
            "gwnode_response_codes_total", .counter, "Final responses by status code; 600 stands for all from 600 on.",
            proxy.statusCodes.sorted { $0.key < $1.key }.map { .init(Double($0.value), ("code", "\($0.key)")) })
        func reasons(refused: Bool) -> [PrometheusTextWriter.Sample] {
            RequestFailureReason.allCases.filter { ($0.kind == .refused) == refused }.map {
                .init(Double(proxy.failureReasons[$0.rawValue]), ("reason", "\($0.name)"))
            }
        }
        page.family(
            "gwnode_requests_refused_total", .counter, "Requests that were invalid or that a rule forbids, by reason.",
            reasons(refused: true))
        page.family(
            "gwnode_requests_failed_total", .counter,
            "Requests that were not refused and got no complete response from a backend, by reason.",
            reasons(refused: false))
        let errors = totals.routeErrors.sorted {
            ($0.key.route, $0.key.status, $0.key.reason?.rawValue ?? -1)
                < ($1.key.route, $1.key.status, $1.key.reason?.rawValue ?? -1)
        }
        page.family(
            "gwnode_route_errors_total", .counter,
            "Requests with a status from 400 on or a reason, by route, status code and reason.",
            errors.map { error, count in
                let reason = error.reason.map { "\($0.name)" } ?? "none"
                return .init(Double(count), ("route", error.route), ("code", "\(error.status)"), ("reason", reason))
            })
        for kind in [FailingTraffic.Subject.Kind.route, .upstream] {
            page.family(
                "gwnode_\(kind.rawValue)_failing", .gauge,
                "1 while most requests to the \(kind.rawValue) fail on this node, with the commonest reason.",
                failing.filter { $0.subject.kind == kind }.map {
                    .init(1, (kind.rawValue, $0.subject.name), ("reason", $0.cause.name))
                })
        }
    }

    func write(consumers page: inout PrometheusTextWriter) {
        let consumers = totals.consumers.sorted { $0.key < $1.key }
        page.family(
            "gwnode_consumer_responses_total", .counter, "Final responses by consumer and status class.",
            consumers.flatMap { name, consumer in
                consumer.responses.enumerated().map { index, count in
                    .init(Double(count), ("consumer", name), ("class", "\(index + 1)xx"))
                }
            })
        page.family(
            "gwnode_consumer_refused_total", .counter, "Requests of the consumer that the gateway refused.",
            consumers.map { .init(Double($0.value.refused), ("consumer", $0.key)) })
    }
}
