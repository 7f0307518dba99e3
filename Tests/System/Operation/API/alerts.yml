# What happens to a gateway, and which alerts fire then: all of them, and no others. `promtool test rules` runs it.
# metrics.py demands two results for each alert: one in which it fires, and one in which a cluster has all of its metrics
# and it does not.
rule_files: [../../../../cluster-configs/production/alerts.yml]
evaluation_interval: 15s
tests:
  - name: all nodes die
    interval: 15s
    input_series:
      - { series: 'up{job="gwnode",instance="gw1"}', values: "1x8 0x60" }
      - { series: 'up{job="gwnode",instance="gw2"}', values: "1x8 0x60" }
      - { series: 'up{job="gwnode",instance="gw3"}', values: "1x8 0x60" }
      - { series: 'gwnode_raft_quorum{job="gwnode",instance="gw1"}', values: "1x8 stale" }
      - { series: 'gwnode_upstream_usable_backends{job="gwnode",instance="gw1",upstream="app"}', values: "2x8 stale" }
    promql_expr_test:
      - eval_time: 2m
        expr: &firing count by (alertname, severity, cluster) (ALERTS{alertstate="firing"})
      - eval_time: 5m
        expr: *firing
        exp_samples:
          - { labels: '{alertname="GatewayGone", severity="critical"}', value: 1 }
          - { labels: '{alertname="GatewayNodeDown", severity="warning"}', value: 3 }
    alert_rule_test:
      - eval_time: 5m
        alertname: GatewayGone
        exp_alerts:
          - exp_labels: { severity: critical }
            exp_annotations: { summary: All gateway nodes are down, description: Or Prometheus cannot reach them. }

  - name: one of three nodes dies
    interval: 15s
    input_series:
      - { series: 'up{job="gwnode",instance="gw1"}', values: "1x60" }
      - { series: 'up{job="gwnode",instance="gw2"}', values: "1x60" }
      - { series: 'up{job="gwnode",instance="gw3"}', values: "1x8 0x60" }
      - { series: 'gwnode_raft_quorum{job="gwnode",instance="gw1"}', values: "1x60" }
    promql_expr_test:
      - eval_time: 10m
        expr: *firing
        exp_samples: [{ labels: '{alertname="GatewayNodeDown", severity="warning"}', value: 1 }]

  - name: a backend is disabled for work on it, and another one fails its checks later
    interval: 15s
    input_series:
      - { series: 'up{job="gwnode",instance="gw1"}', values: "1x80" }
      - { series: 'gwnode_upstream_usable_backends{job="gwnode",instance="gw1",upstream="app"}', values: "3x6 2x34 1x40" }
      - { series: 'gwnode_backend_healthy{job="gwnode",instance="gw1",upstream="app",backend="b1"}', values: "1x80" }
      - { series: 'gwnode_backend_enabled{job="gwnode",instance="gw1",upstream="app",backend="b1"}', values: "1x80" }
      - { series: 'gwnode_backend_healthy{job="gwnode",instance="gw1",upstream="app",backend="b2"}', values: "1x8 0x72" }
      - { series: 'gwnode_backend_enabled{job="gwnode",instance="gw1",upstream="app",backend="b2"}', values: "1x6 0x74" }
      - { series: 'gwnode_backend_healthy{job="gwnode",instance="gw1",upstream="app",backend="b3"}', values: "1x40 0x40" }
      - { series: 'gwnode_backend_enabled{job="gwnode",instance="gw1",upstream="app",backend="b3"}', values: "1x80" }
    promql_expr_test:
      - eval_time: 9m
        expr: *firing
      - eval_time: 15m
        expr: *firing
        exp_samples: [{ labels: '{alertname="GatewayBackendDown", severity="warning"}', value: 1 }]

  - name: the last backend is disabled
    interval: 15s
    input_series:
      - { series: 'up{job="gwnode",instance="gw1"}', values: "1x60" }
      - { series: 'gwnode_upstream_usable_backends{job="gwnode",instance="gw1",upstream="app"}', values: "1x8 0x52" }
      - { series: 'gwnode_backend_healthy{job="gwnode",instance="gw1",upstream="app",backend="b1"}', values: "1x60" }
      - { series: 'gwnode_backend_enabled{job="gwnode",instance="gw1",upstream="app",backend="b1"}', values: "1x8 0x52" }
    promql_expr_test:
      - eval_time: 4m
        expr: *firing
        exp_samples: [{ labels: '{alertname="GatewayUpstreamWithoutBackend", severity="critical"}', value: 1 }]

  - name: an upstream has no backends at all
    interval: 15s
    input_series:
      - { series: 'up{job="gwnode",instance="gw1"}', values: "1x60" }
      - { series: 'gwnode_upstream_usable_backends{job="gwnode",instance="gw1",upstream="app"}', values: "0x60" }
    promql_expr_test:
      - eval_time: 4m
        expr: *firing
        exp_samples: [{ labels: '{alertname="GatewayUpstreamWithoutBackend", severity="critical"}', value: 1 }]

  - name: two requests fail at night, and one is refused
    interval: 15s
    input_series:
      - { series: 'up{job="gwnode",instance="gw1"}', values: "1x80" }
      - { series: 'gwnode_upstream_responses_total{job="gwnode",instance="gw1",upstream="app",class="2xx"}', values: "0+4x80" }
      - { series: 'gwnode_upstream_responses_total{job="gwnode",instance="gw1",upstream="app",class="5xx"}', values: "0x28 1x3 2x60" }
      - { series: 'gwnode_upstream_retries_total{job="gwnode",instance="gw1",upstream="app"}', values: "0x28 4x60" }
      - { series: 'gwnode_upstream_requests_refused_total{job="gwnode",instance="gw1",upstream="app"}', values: "0x28 1x60" }
      - { series: 'gwnode_upstream_queue_timeouts_total{job="gwnode",instance="gw1",upstream="app"}', values: "0x90" }
      - { series: 'gwnode_client_connections_refused_total{job="gwnode",instance="gw1"}', values: "0x28 1x60" }
    promql_expr_test:
      - eval_time: 8m
        expr: *firing
      - eval_time: 10m
        expr: *firing

  - name: one request in ten fails
    interval: 15s
    input_series:
      - { series: 'up{job="gwnode",instance="gw1"}', values: "1x60" }
      - { series: 'gwnode_upstream_responses_total{job="gwnode",instance="gw1",upstream="app",class="2xx"}', values: "0+900x60" }
      - { series: 'gwnode_upstream_responses_total{job="gwnode",instance="gw1",upstream="app",class="5xx"}', values: "0x20 0+100x40" }
    promql_expr_test:
      - eval_time: 8m
        expr: *firing
        exp_samples: [{ labels: '{alertname="GatewayErrors", severity="critical"}', value: 1 }]

  - name: a service with a request a minute fails
    interval: 15s
    input_series:
      - { series: 'up{job="gwnode",instance="gw1"}', values: "1x100" }
      - { series: 'gwnode_upstream_responses_total{job="gwnode",instance="gw1",upstream="app",class="2xx"}', values: "0+0.25x20 5x80" }
      - { series: 'gwnode_upstream_responses_total{job="gwnode",instance="gw1",upstream="app",class="5xx"}', values: "0x20 0+0.25x80" }
    promql_expr_test:
      - eval_time: 20m
        expr: *firing
        exp_samples: [{ labels: '{alertname="GatewayMostRequestsFail", severity="critical"}', value: 1 }]

  - name: an upstream is at its limits
    interval: 15s
    input_series:
      - { series: 'up{job="gwnode",instance="gw1"}', values: "1x60" }
      - { series: 'gwnode_upstream_requests_refused_total{job="gwnode",instance="gw1",upstream="app"}', values: "0+30x60" }
      - { series: 'gwnode_upstream_queue_timeouts_total{job="gwnode",instance="gw1",upstream="app"}', values: "0x60" }
    promql_expr_test:
      - eval_time: 5m
        expr: *firing
        exp_samples: [{ labels: '{alertname="GatewayOverloaded", severity="critical"}', value: 1 }]

  - name: certificates end
    interval: 15s
    input_series:
      - { series: 'up{job="gwnode",instance="gw1"}', values: "1x60" }
      - { series: 'gwnode_certificate_expiration_timestamp_seconds{job="gwnode",instance="gw1",file="old"}', values: "120x60" }
      - { series: 'gwnode_certificate_expiration_timestamp_seconds{job="gwnode",instance="gw1",file="soon"}', values: "864000x60" }
      - { series: 'gwnode_certificate_expiration_timestamp_seconds{job="gwnode",instance="gw1",file="new"}', values: "8640000x60" }
    promql_expr_test:
      - eval_time: 5m
        expr: *firing
        exp_samples:
          - { labels: '{alertname="GatewayCertificateEnded", severity="critical"}', value: 1 }
          - { labels: '{alertname="GatewayCertificateEndsSoon", severity="warning"}', value: 1 }

  - name: a node finds a problem for which there is no rule, and later an outage
    interval: 15s
    input_series:
      - { series: 'up{job="gwnode",instance="gw1"}', values: "1x120" }
      - { series: 'gwnode_problems{job="gwnode",instance="gw1",severity="degraded"}', values: "0x8 1x112" }
      - { series: 'gwnode_problems{job="gwnode",instance="gw1",severity="outage"}', values: "0x100 1x20" }
    promql_expr_test:
      - eval_time: 10m
        expr: *firing
      - eval_time: 20m
        expr: *firing
        exp_samples: [{ labels: '{alertname="GatewayDegraded", severity="warning"}', value: 1 }]
      - eval_time: 28m
        expr: *firing
        exp_samples:
          - { labels: '{alertname="GatewayDegraded", severity="warning"}', value: 1 }
          - { labels: '{alertname="GatewayOutage", severity="critical"}', value: 1 }

  - name: a backend hangs, and later only one of its routes fails
    interval: 15s
    input_series:
      - { series: 'gwnode_upstream_failing{instance="gw1",upstream="app",reason="client-gone"}', values: "1x20 stale" }
      - { series: 'gwnode_route_failing{instance="gw1",route="shop",reason="client-gone"}', values: "1x60" }
    promql_expr_test:
      - eval_time: 2m
        expr: *firing
        exp_samples: [{ labels: '{alertname="GatewayUpstreamFailing", severity="critical"}', value: 1 }]
      - eval_time: 10m
        expr: *firing
        exp_samples: [{ labels: '{alertname="GatewayRoutesFailing", severity="critical"}', value: 1 }]

  - name: most clients have a wrong key
    interval: 15s
    input_series:
      - { series: 'gwnode_requests_total{instance="gw1"}', values: "0+150x120" }
      - { series: 'gwnode_requests_refused_total{instance="gw1",reason="unauthenticated"}', values: "0+120x120" }
    promql_expr_test:
      - eval_time: 25m
        expr: *firing
        exp_samples: [{ labels: '{alertname="GatewayMostRequestsRefused", severity="warning"}', value: 1 }]

  - name: a node without the label cluster runs out of descriptors, and so does another program
    interval: 15s
    input_series:
      - { series: 'gwnode_info{job="edge",instance="gw1",cluster="production"}', values: "1x20" }
      - { series: 'process_open_fds{job="edge",instance="gw1"}', values: "10x8 95x12" }
      - { series: 'process_max_fds{job="edge",instance="gw1"}', values: "100x20" }
      - { series: 'process_open_fds{job="database",instance="gw1"}', values: "95x20" }
      - { series: 'process_max_fds{job="database",instance="gw1"}', values: "100x20" }
    promql_expr_test:
      - eval_time: 2m
        expr: *firing
      - eval_time: 5m
        expr: *firing
        exp_samples: [{ labels: '{alertname="GatewayDescriptorsShort", severity="warning"}', value: 1 }]

  - name: a node with an old crash restarts, and later crashes again
    interval: 15s
    input_series:
      - { series: 'gwnode_crashes_total{job="gwnode",instance="gw1",process="gateway"}', values: "1x4 stale 1x6 2x8" }
      - { series: 'gwnode_crashes_total{job="gwnode",instance="gw1",process="guard"}', values: "0x4 stale 0x15" }
    promql_expr_test:
      - eval_time: 2m
        expr: *firing
      - eval_time: 5m
        expr: *firing
        exp_samples: [{ labels: '{alertname="GatewayCrashed", severity="warning"}', value: 1 }]

  - name: a data disk turns read-only
    interval: 15s
    input_series:
      - { series: 'gwnode_raft_storage_failed{job="gwnode",instance="gw1"}', values: "0x4 1x16" }
    promql_expr_test:
      - eval_time: 2m
        expr: *firing
      - eval_time: 5m
        expr: *firing
        exp_samples: [{ labels: '{alertname="GatewayStorageFailed", severity="critical"}', value: 1 }]

  # From here on, cluster a is in trouble. Cluster b must neither hide that nor be blamed for it.
  - name: one of two clusters dies
    interval: 15s
    input_series:
      - { series: 'up{cluster="a",job="gwnode-a",instance="a1"}', values: "0x20" }
      - { series: 'up{cluster="a",job="database",instance="db"}', values: "1x20" }
      - { series: 'up{cluster="b",job="gwnode-b",instance="b1"}', values: "1x20" }
      - { series: 'up{cluster="b",job="database",instance="db"}', values: "0x20" }
    promql_expr_test:
      - eval_time: 2m
        expr: *firing
        exp_samples:
          - { labels: '{alertname="GatewayGone", severity="critical", cluster="a"}', value: 1 }
          - { labels: '{alertname="GatewayNodeDown", severity="warning", cluster="a"}', value: 1 }
    alert_rule_test:
      - eval_time: 2m
        alertname: GatewayGone
        exp_alerts:
          - exp_labels: { severity: critical, cluster: a }
            exp_annotations: { summary: "a: All gateway nodes are down", description: Or Prometheus cannot reach them. }

  - name: a cluster loses its quorum and its address, next to a healthy single node
    interval: 1m
    input_series:
      - { series: 'up{cluster="a",job="gwnode",instance="gw1"}', values: "1x20" }
      - { series: 'up{cluster="b",job="gwnode",instance="gw1"}', values: "1x20" }
      - { series: 'up{cluster="a",job="gwnode",instance="gw2"}', values: "1x20" }
      - { series: 'gwnode_raft_quorum{cluster="a"}', values: "0x20" }
      - { series: 'gwnode_raft_quorum{cluster="b"}', values: "1x20" }
      - { series: 'gwnode_failover_tolerated_failures{cluster="a"}', values: "0x20" }
      - { series: 'gwnode_failover_tolerated_failures{cluster="b"}', values: "0x20" }
      - { series: 'gwnode_virtual_address_held{cluster="a",address="10.0.0.1"}', values: "0x20" }
      - { series: 'gwnode_virtual_address_held{cluster="b",address="10.0.0.1"}', values: "1x20" }
      - { series: 'gwnode_problems{cluster="a",severity="outage"}', values: "1x20" }
      - { series: 'gwnode_problems{cluster="b",severity="outage"}', values: "0x20" }
      - { series: 'gwnode_problems{cluster="a",severity="degraded"}', values: "1x20" }
      - { series: 'gwnode_problems{cluster="b",severity="degraded"}', values: "0x20" }
    promql_expr_test:
      - eval_time: 20m
        expr: *firing
        exp_samples:
          - { labels: '{alertname="GatewayNoQuorum", severity="critical", cluster="a"}', value: 1 }
          - { labels: '{alertname="GatewayNoFailover", severity="warning", cluster="a"}', value: 1 }
          - { labels: '{alertname="GatewayAddressNotHeld", severity="critical", cluster="a"}', value: 1 }
          - { labels: '{alertname="GatewayOutage", severity="critical", cluster="a"}', value: 1 }
          - { labels: '{alertname="GatewayDegraded", severity="warning", cluster="a"}', value: 1 }

  - name: two nodes hold an address, which only anycast allows
    interval: 15s
    input_series:
      - { series: 'gwnode_virtual_address_held{cluster="a",instance="gw1",address="10.0.0.1"}', values: "1x20" }
      - { series: 'gwnode_virtual_address_held{cluster="b",instance="gw1",address="10.0.0.1"}', values: "1x20" }
      - { series: 'gwnode_virtual_address_held{cluster="a",instance="gw2",address="10.0.0.1"}', values: "1x20" }
      - { series: 'gwnode_virtual_address_held{cluster="b",instance="gw2",address="10.0.0.1"}', values: "1x20" }
      - { series: 'gwnode_anycast{cluster="a"}', values: "0x20" }
      - { series: 'gwnode_anycast{cluster="b"}', values: "1x20" }
    promql_expr_test:
      - eval_time: 2m
        expr: *firing
        exp_samples: [{ labels: '{alertname="GatewayAddressHeldTwice", severity="critical", cluster="a"}', value: 1 }]

  - name: a slow disk causes elections, and a follower falls behind
    interval: 1m
    input_series:
      - { series: 'gwnode_raft_term{cluster="a"}', values: "1+1x10" }
      - { series: 'gwnode_raft_term{cluster="b"}', values: "1x4 2x5" }
      - { series: 'gwnode_raft_fsync_duration_seconds_bucket{cluster="a",le="0.01"}', values: "0+50x10" }
      - { series: 'gwnode_raft_fsync_duration_seconds_bucket{cluster="b",le="0.01"}', values: "0+100x10" }
      - { series: 'gwnode_raft_fsync_duration_seconds_bucket{cluster="a",le="0.1"}', values: "0+100x10" }
      - { series: 'gwnode_raft_fsync_duration_seconds_bucket{cluster="b",le="0.1"}', values: "0+100x10" }
      - { series: 'gwnode_raft_fsync_duration_seconds_bucket{cluster="a",le="+Inf"}', values: "0+100x10" }
      - { series: 'gwnode_raft_fsync_duration_seconds_bucket{cluster="b",le="+Inf"}', values: "0+100x10" }
      - { series: 'gwnode_raft_commit_index{cluster="a"}', values: "50000x10" }
      - { series: 'gwnode_raft_commit_index{cluster="b"}', values: "100x10" }
      - { series: 'gwnode_raft_applied_index{cluster="a"}', values: "30000x10" }
      - { series: 'gwnode_raft_applied_index{cluster="b"}', values: "90x10" }
      - { series: 'gwnode_config_revision{cluster="a",instance="gw1"}', values: "8x10" }
      - { series: 'gwnode_config_revision{cluster="b",instance="gw1"}', values: "3x10" }
      - { series: 'gwnode_config_revision{cluster="a",instance="gw2"}', values: "7x10" }
      - { series: 'gwnode_config_revision{cluster="b",instance="gw2"}', values: "3x10" }
    promql_expr_test:
      - eval_time: 10m
        expr: *firing
        exp_samples:
          - { labels: '{alertname="GatewayLeaderChangesOften", severity="warning", cluster="a"}', value: 1 }
          - { labels: '{alertname="GatewayDiskSlow", severity="warning", cluster="a"}', value: 1 }
          - { labels: '{alertname="GatewayFollowerTrails", severity="warning", cluster="a"}', value: 1 }
          - { labels: '{alertname="GatewayConfigurationDiffers", severity="warning", cluster="a"}', value: 1 }

  - name: requests fail, while a busy upstream of the same name works
    interval: 1m
    input_series:
      - { series: 'gwnode_upstream_responses_total{cluster="a",upstream="app",class="2xx"}', values: "0+10x10" }
      - { series: 'gwnode_upstream_responses_total{cluster="b",upstream="app",class="2xx"}', values: "0+90000x10" }
      - { series: 'gwnode_upstream_responses_total{cluster="a",upstream="app",class="5xx"}', values: "0+90x10" }
      - { series: 'gwnode_upstream_responses_total{cluster="b",upstream="app",class="5xx"}', values: "0+90x10" }
      - { series: 'gwnode_upstream_retries_total{cluster="a",upstream="app"}', values: "0+50x10" }
      - { series: 'gwnode_upstream_retries_total{cluster="b",upstream="app"}', values: "0+50x10" }
      - { series: 'gwnode_backend_ejections_total{cluster="a",upstream="app",backend="b1"}', values: "0+1x10" }
      - { series: 'gwnode_backend_ejections_total{cluster="b",upstream="app",backend="b1"}', values: "0x4 1x5" }
    promql_expr_test:
      - eval_time: 10m
        expr: *firing
        exp_samples:
          - { labels: '{alertname="GatewayErrors", severity="critical", cluster="a"}', value: 1 }
          - { labels: '{alertname="GatewayMostRequestsFail", severity="critical", cluster="a"}', value: 1 }
          - { labels: '{alertname="GatewayRetries", severity="warning", cluster="a"}', value: 1 }
          - { labels: '{alertname="GatewayBackendEjected", severity="warning", cluster="a"}', value: 1 }

  - name: a backend is down, while one of the same name is a standby
    interval: 15s
    input_series:
      - { series: 'gwnode_upstream_usable_backends{cluster="a",upstream="app"}', values: "0x20" }
      - { series: 'gwnode_upstream_usable_backends{cluster="b",upstream="app"}', values: "1x20" }
      - { series: 'gwnode_backend_healthy{cluster="a",upstream="app",backend="b1"}', values: "0x20" }
      - { series: 'gwnode_backend_healthy{cluster="b",upstream="app",backend="b1"}', values: "0x20" }
      - { series: 'gwnode_backend_enabled{cluster="a",upstream="app",backend="b1"}', values: "1x20" }
      - { series: 'gwnode_backend_enabled{cluster="b",upstream="app",backend="b1"}', values: "1x20" }
      - { series: 'gwnode_backend_selected{cluster="b",upstream="app",backend="b1"}', values: "0x20" }
    promql_expr_test:
      - eval_time: 2m
        expr: *firing
        exp_samples:
          - { labels: '{alertname="GatewayUpstreamWithoutBackend", severity="critical", cluster="a"}', value: 1 }
          - { labels: '{alertname="GatewayBackendDown", severity="warning", cluster="a"}', value: 1 }

  - name: a route fails, and the other cluster's failing upstream does not explain it
    interval: 15s
    input_series:
      - { series: 'gwnode_route_failing{cluster="a",route="shop"}', values: "1x20" }
      - { series: 'gwnode_route_failing{cluster="b",route="shop"}', values: "1x8 stale" }
      - { series: 'gwnode_upstream_failing{cluster="b",upstream="app"}', values: "1x8 stale" }
    promql_expr_test:
      - eval_time: 2m
        expr: *firing
        exp_samples:
          - { labels: '{alertname="GatewayRoutesFailing", severity="critical", cluster="a"}', value: 1 }
          - { labels: '{alertname="GatewayUpstreamFailing", severity="critical", cluster="b"}', value: 1 }
      - eval_time: 4m
        expr: *firing
        exp_samples: [{ labels: '{alertname="GatewayRoutesFailing", severity="critical", cluster="a"}', value: 1 }]

  - name: a cluster refuses requests and connections
    interval: 1m
    input_series:
      - { series: 'gwnode_requests_total{cluster="a"}', values: "0+600x20" }
      - { series: 'gwnode_requests_total{cluster="b"}', values: "0+90000x20" }
      - { series: 'gwnode_requests_refused_total{cluster="a"}', values: "0+500x20" }
      - { series: 'gwnode_requests_refused_total{cluster="b"}', values: "0+500x20" }
      - { series: 'gwnode_upstream_requests_refused_total{cluster="a",upstream="app"}', values: "0x20" }
      - { series: 'gwnode_upstream_requests_refused_total{cluster="b",upstream="app"}', values: "0+1x20" }
      - { series: 'gwnode_upstream_queue_timeouts_total{cluster="a",upstream="app"}', values: "0+30x20" }
      - { series: 'gwnode_upstream_queue_timeouts_total{cluster="b",upstream="app"}', values: "0x20" }
      - { series: 'gwnode_client_connections_refused_total{cluster="a"}', values: "0+30x20" }
      - { series: 'gwnode_client_connections_refused_total{cluster="b"}', values: "0+1x20" }
    promql_expr_test:
      - eval_time: 20m
        expr: *firing
        exp_samples:
          - { labels: '{alertname="GatewayMostRequestsRefused", severity="warning", cluster="a"}', value: 1 }
          - { labels: '{alertname="GatewayOverloaded", severity="critical", cluster="a"}', value: 1 }
          - { labels: '{alertname="GatewayConnectionsRefused", severity="warning", cluster="a"}', value: 1 }

  - name: certificates of any lifetime are overdue, and one is unusable
    interval: 1m
    input_series:
      # The test starts at time 0. Each pair is an hour below and an hour above its limit: 1, 7.5, 14 and 14 days.
      - { series: 'gwnode_certificate_expiration_timestamp_seconds{cluster="a",file="6d"}', values: "82800x5" }
      - { series: 'gwnode_certificate_expiration_timestamp_seconds{cluster="b",file="6d"}', values: "90000x5" }
      - { series: 'gwnode_certificate_start_timestamp_seconds{cluster="a",file="6d"}', values: "-435600x5" }
      - { series: 'gwnode_certificate_start_timestamp_seconds{cluster="b",file="6d"}', values: "-428400x5" }
      - { series: 'gwnode_certificate_expiration_timestamp_seconds{cluster="a",file="45d"}', values: "644400x5" }
      - { series: 'gwnode_certificate_expiration_timestamp_seconds{cluster="b",file="45d"}', values: "651600x5" }
      - { series: 'gwnode_certificate_start_timestamp_seconds{cluster="a",file="45d"}', values: "-3243600x5" }
      - { series: 'gwnode_certificate_start_timestamp_seconds{cluster="b",file="45d"}', values: "-3236400x5" }
      - { series: 'gwnode_certificate_expiration_timestamp_seconds{cluster="a",file="90d"}', values: "1206000x5" }
      - { series: 'gwnode_certificate_expiration_timestamp_seconds{cluster="b",file="90d"}', values: "1213200x5" }
      - { series: 'gwnode_certificate_start_timestamp_seconds{cluster="a",file="90d"}', values: "-6570000x5" }
      - { series: 'gwnode_certificate_start_timestamp_seconds{cluster="b",file="90d"}', values: "-6562800x5" }
      - { series: 'gwnode_certificate_expiration_timestamp_seconds{cluster="a",file="365d"}', values: "1206000x5" }
      - { series: 'gwnode_certificate_expiration_timestamp_seconds{cluster="b",file="365d"}', values: "1213200x5" }
      - { series: 'gwnode_certificate_start_timestamp_seconds{cluster="a",file="365d"}', values: "-30330000x5" }
      - { series: 'gwnode_certificate_start_timestamp_seconds{cluster="b",file="365d"}', values: "-30322800x5" }
      # A CA has no start.
      - { series: 'gwnode_certificate_expiration_timestamp_seconds{cluster="a",file="unknown"}', values: "1206000x5" }
      - { series: 'gwnode_certificate_expiration_timestamp_seconds{cluster="b",file="unknown"}', values: "1213200x5" }
      - { series: 'gwnode_certificate_problems{cluster="a"}', values: "1x5" }
      - { series: 'gwnode_certificate_problems{cluster="b"}', values: "0x5" }
    promql_expr_test:
      - eval_time: 5m
        expr: *firing
        exp_samples:
          - { labels: '{alertname="GatewayCertificateEndsSoon", severity="warning", cluster="a"}', value: 5 }
          - { labels: '{alertname="GatewayCertificateUnusable", severity="warning", cluster="a"}', value: 1 }

  - name: one cluster has an outdated revocation list
    interval: 1m
    input_series:
      - { series: 'gwnode_revocation_list_next_update_timestamp_seconds{cluster="a",file="crl"}', values: "120x5" }
      - { series: 'gwnode_revocation_list_next_update_timestamp_seconds{cluster="b",file="crl"}', values: "360x5" }
    promql_expr_test:
      - eval_time: 5m
        expr: *firing
        exp_samples:
          - { labels: '{alertname="GatewayRevocationListOutdated", severity="warning", cluster="a"}', value: 1 }

  - name: one cluster refuses requests, and another only closes idle connections
    interval: 1m
    input_series:
      - { series: 'gwnode_overload_shed_total{cluster="a",resource="memory",action="refused"}', values: "0+60x12" }
      - { series: 'gwnode_overload_shed_total{cluster="b",resource="memory",action="refused"}', values: "0x12" }
      - { series: 'gwnode_overload_shed_total{cluster="b",resource="connections",action="closed-idle"}', values: "0+60x12" }
      - { series: 'gwnode_overload_stage{cluster="a"}', values: "4x12" }
      - { series: 'gwnode_overload_stage{cluster="b"}', values: "0x12" }
    promql_expr_test:
      - eval_time: 12m
        expr: *firing
        exp_samples:
          - { labels: '{alertname="GatewayOverloaded", severity="critical", cluster="a"}', value: 1 }
          - { labels: '{alertname="GatewayMemoryShort", severity="warning", cluster="a"}', value: 1 }
