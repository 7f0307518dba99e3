# Alert rules for Prometheus: `rule_files: [/etc/prometheus/gwnode-alerts.yml]`.
# Critical alerts are for problems that clients notice.
#
# If you scrape several clusters, give their targets the label `cluster`, so that each is judged by itself.
# The names of the jobs that scrape gwnode, and of no others, must start with "gwnode": a node that is down reports nothing,
# so only its job identifies it.
groups:
  - name: gwnode
    rules:
      - alert: GatewayGone
        expr: max by (cluster) (up{job=~"gwnode.*"}) == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "{{ with $labels.cluster }}{{ . }}: {{ end }}All gateway nodes are down"
          description: "Or Prometheus cannot reach them."
      - alert: GatewayNodeDown
        expr: up{job=~"gwnode.*"} == 0
        for: 30s
        labels: { severity: warning }
        annotations:
          summary: "{{ with $labels.cluster }}{{ . }}: {{ end }}{{ $labels.instance }} is down"
          description: "The other nodes keep serving. Run `gwnode status` on one of them."
      - alert: GatewayNoQuorum
        expr: max by (cluster) (gwnode_raft_quorum) == 0
        for: 10s
        labels: { severity: critical }
        annotations:
          summary: "{{ with $labels.cluster }}{{ . }}: {{ end }}The cluster has no quorum"
          description: "The virtual addresses are down, unless they are anycast or held alone. Each node still serves its own address with the last configuration."
      - alert: GatewayNoFailover
        expr: >-
          max by (cluster) (gwnode_failover_tolerated_failures) == 0
          and on (cluster) count by (cluster) (up{job=~"gwnode.*"}) > 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ with $labels.cluster }}{{ . }}: {{ end }}The next failure of a gateway node can be an outage"
          description: "The line `failover` in `gwnode status` says why, and which command helps."
      - alert: GatewayAddressNotHeld
        expr: sum by (cluster, address) (gwnode_virtual_address_held) == 0
        for: 5s
        labels: { severity: critical }
        annotations:
          summary: "{{ with $labels.cluster }}{{ . }}: {{ end }}No node holds {{ $labels.address }}"
      - alert: GatewayAddressHeldTwice
        expr: sum by (cluster, address) (gwnode_virtual_address_held) > 1 unless on (cluster) gwnode_anycast == 1
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "{{ with $labels.cluster }}{{ . }}: {{ end }}{{ $value }} nodes report that they hold {{ $labels.address }}"
          description: "For one or two scrapes after a failover, this is normal."
      - alert: GatewayLeaderChangesOften
        expr: max by (cluster) (changes(gwnode_raft_term[10m])) > 3
        labels: { severity: warning }
        annotations:
          summary: "{{ with $labels.cluster }}{{ . }}: {{ end }}{{ $value }} leader elections in ten minutes"
          description: "Check the network (gwnode_raft_peer_round_trip_seconds) and the disks (gwnode_raft_fsync_duration_seconds)."
      - alert: GatewayDiskSlow
        expr: >-
          histogram_quantile(0.99, sum by (cluster, instance, le) (rate(gwnode_raft_fsync_duration_seconds_bucket[5m]))) > 0.05
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ with $labels.cluster }}{{ . }}: {{ end }}The disk of {{ $labels.instance }} is slow: the 99th percentile of fsync is above 50 ms"
      - alert: GatewayFollowerTrails
        expr: max by (cluster) (gwnode_raft_commit_index) - on (cluster) group_right gwnode_raft_applied_index > 10000
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ with $labels.cluster }}{{ . }}: {{ end }}{{ $labels.instance }} is {{ $value }} log entries behind"
      # The minimum count keeps a few failures during low traffic from firing this alert.
      - alert: GatewayErrors
        expr: >-
          sum by (cluster, upstream) (rate(gwnode_upstream_responses_total{class="5xx"}[5m]))
          / sum by (cluster, upstream) (rate(gwnode_upstream_responses_total[5m])) > 0.02
          and sum by (cluster, upstream) (increase(gwnode_upstream_responses_total{class="5xx"}[5m])) > 20
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ with $labels.cluster }}{{ . }}: {{ end }}{{ $value | humanizePercentage }} of the responses for {{ $labels.upstream }} are 5xx errors"
          description: "Run `gwnode requests --status 5xx` for the reasons."
      - alert: GatewayMostRequestsFail
        expr: >-
          sum by (cluster, upstream) (rate(gwnode_upstream_responses_total{class="5xx"}[10m]))
          / sum by (cluster, upstream) (rate(gwnode_upstream_responses_total[10m])) > 0.5
          and sum by (cluster, upstream) (increase(gwnode_upstream_responses_total{class="5xx"}[10m])) > 3
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ with $labels.cluster }}{{ . }}: {{ end }}{{ $value | humanizePercentage }} of the few responses for {{ $labels.upstream }} are 5xx errors"
      # The nodes set these two gauges themselves. A few requests or a single client do not.
      - alert: GatewayUpstreamFailing
        expr: max by (cluster, upstream) (gwnode_upstream_failing) == 1
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "{{ with $labels.cluster }}{{ . }}: {{ end }}Most requests to upstream {{ $labels.upstream }} fail"
          description: "Run `gwnode status` for the reason, and `gwnode requests` for examples."
      # One broken upstream can fail thousands of routes, so they share an alert.
      - alert: GatewayRoutesFailing
        expr: >-
          count by (cluster) (max by (cluster, route) (gwnode_route_failing))
          unless on (cluster) gwnode_upstream_failing
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "{{ with $labels.cluster }}{{ . }}: {{ end }}Most requests to {{ $value }} routes fail"
          description: "Run `gwnode status` for the routes and the reason."
      - alert: GatewayMostRequestsRefused
        expr: >-
          sum by (cluster) (rate(gwnode_requests_refused_total[10m])) / sum by (cluster) (rate(gwnode_requests_total[10m])) > 0.5
          and sum by (cluster) (rate(gwnode_requests_refused_total[10m])) > 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ with $labels.cluster }}{{ . }}: {{ end }}The gateway refuses {{ $value | humanizePercentage }} of all requests"
          description: "Run `gwnode top` for the reasons, and `gwnode requests --status 4xx` for examples."
      - alert: GatewayBackendEjected
        expr: increase(gwnode_backend_ejections_total[10m]) > 3
        labels: { severity: warning }
        annotations:
          summary: "{{ with $labels.cluster }}{{ . }}: {{ end }}{{ $labels.instance }} repeatedly ejects {{ $labels.backend }} of {{ $labels.upstream }}"
          description: "It accepts connections, but requests fail. Run `gwnode status` for details."
      - alert: GatewayOverloaded
        expr: >-
          sum by (cluster, upstream) (increase(gwnode_upstream_requests_refused_total[2m])
          + increase(gwnode_upstream_queue_timeouts_total[2m])) > 10
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ with $labels.cluster }}{{ . }}: {{ end }}{{ $labels.upstream }} has reached its limits, and requests get 503"
      - alert: GatewayRetries
        expr: >-
          sum by (cluster, upstream) (rate(gwnode_upstream_retries_total[5m]))
          / sum by (cluster, upstream) (rate(gwnode_upstream_responses_total[5m])) > 0.05
          and sum by (cluster, upstream) (increase(gwnode_upstream_retries_total[5m])) > 20
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ with $labels.cluster }}{{ . }}: {{ end }}{{ $value | humanizePercentage }} of the requests for {{ $labels.upstream }} are retried"
      - alert: GatewayUpstreamWithoutBackend
        expr: max by (cluster, upstream) (gwnode_upstream_usable_backends) == 0
        for: 10s
        labels: { severity: critical }
        annotations:
          summary: "{{ with $labels.cluster }}{{ . }}: {{ end }}{{ $labels.upstream }} has no usable backend"
          description: "All of them are down, disabled or draining. Run `gwnode status` for details."
      # Backends that were deliberately disabled or drained are excluded, and so are the standbys of failover upstreams.
      - alert: GatewayBackendDown
        expr: >-
          min by (cluster, upstream, backend) (gwnode_backend_healthy) == 0
          and min by (cluster, upstream, backend) (gwnode_backend_enabled) == 1
          unless on (cluster, upstream, backend) gwnode_backend_selected == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ with $labels.cluster }}{{ . }}: {{ end }}{{ $labels.backend }} of {{ $labels.upstream }} is down"
      - alert: GatewayConnectionsRefused
        expr: increase(gwnode_client_connections_refused_total[5m]) > 10
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ with $labels.cluster }}{{ . }}: {{ end }}{{ $labels.instance }} has reached its connection limit"
      - alert: GatewayOverloaded
        expr: sum without (action) (increase(gwnode_overload_shed_total{action!="closed-idle"}[2m])) > 10
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ with $labels.cluster }}{{ . }}: {{ end }}{{ $labels.instance }} turns clients away for lack of {{ $labels.resource }}"
          description: "`gwnode status` names the limit, and `gwnode top` shows the traffic."
      - alert: GatewayMemoryShort
        expr: gwnode_overload_stage > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ with $labels.cluster }}{{ . }}: {{ end }}{{ $labels.instance }} is close to its memory budget"
      # Other programs export these metrics too. The join omits `cluster`, because gwnode_info has that label even if its
      # target does not.
      - alert: GatewayDescriptorsShort
        expr: process_open_fds / process_max_fds > 0.9 and on (job, instance) gwnode_info
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ with $labels.cluster }}{{ . }}: {{ end }}{{ $labels.instance }} is running out of file descriptors"
      - alert: GatewayStorageFailed
        expr: gwnode_raft_storage_failed == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ with $labels.cluster }}{{ . }}: {{ end }}{{ $labels.instance }} cannot write to its data directory"
          description: It serves clients, but cannot vote. Run `gwnode status`, and do not stop the leader.
      - alert: GatewayCrashed
        expr: increase(gwnode_crashes_total[1h]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ with $labels.cluster }}{{ . }}: {{ end }}The {{ $labels.process }} of {{ $labels.instance }} has crashed"
          description: Run `gwnode status`, which names the file with the report.
      - alert: GatewayConfigurationDiffers
        expr: max by (cluster) (gwnode_config_revision) != min by (cluster) (gwnode_config_revision)
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ with $labels.cluster }}{{ . }}: {{ end }}The nodes serve different configuration revisions"
      - alert: GatewayCertificateUnusable
        expr: gwnode_certificate_problems > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ with $labels.cluster }}{{ . }}: {{ end }}{{ $labels.instance }} cannot load certificates or keys"
          description: "Run `gwnode status` to see which files."
      # Certificates are usually renewed with a third of their lifetime left, so at a sixth the renewal is overdue. The limit
      # is at most 14 days.
      - alert: GatewayCertificateEndsSoon
        expr: >-
          0 < gwnode_certificate_expiration_timestamp_seconds - time() < 14 * 86400
          unless gwnode_certificate_expiration_timestamp_seconds - time()
          >= (gwnode_certificate_expiration_timestamp_seconds - gwnode_certificate_start_timestamp_seconds) / 6
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ with $labels.cluster }}{{ . }}: {{ end }}{{ $labels.file }} on {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
      - alert: GatewayCertificateEnded
        expr: gwnode_certificate_expiration_timestamp_seconds - time() <= 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ with $labels.cluster }}{{ . }}: {{ end }}{{ $labels.file }} on {{ $labels.instance }} has expired, and clients refuse it"
      - alert: GatewayRevocationListOutdated
        expr: gwnode_revocation_list_next_update_timestamp_seconds - time() <= 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ with $labels.cluster }}{{ . }}: {{ end }}{{ $labels.file }} on {{ $labels.instance }} has an outdated revocation list"
          description: "Client certificates that were revoked since are still accepted. Install the current list."
      # The next two rules cover every outage and degradation that `gwnode status` lists, including those without a rule
      # above.
      - alert: GatewayOutage
        expr: max by (cluster) (gwnode_problems{severity="outage"}) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ with $labels.cluster }}{{ . }}: {{ end }}Clients cannot reach a part of the gateway"
          description: "Run `gwnode status`. It lists the problems, since when they exist, and what to do."
      - alert: GatewayDegraded
        expr: max by (cluster) (gwnode_problems{severity="degraded"}) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ with $labels.cluster }}{{ . }}: {{ end }}The gateway serves, but something is wrong with it"
          description: "Run `gwnode status`. It lists the problems, since when they exist, and what to do."
