# What happens to a gateway, and which alerts fire then: all of them, and no others. `promtool test rules` runs it.
rule_files: [../../../cluster-configs/production/alerts.yml]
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
        expr: &firing count by (alertname, severity) (ALERTS{alertstate="firing"})
      - eval_time: 5m
        expr: *firing
        exp_samples:
          - { labels: '{alertname="GatewayGone", severity="critical"}', value: 1 }
          - { labels: '{alertname="GatewayNodeDown", severity="warning"}', value: 3 }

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
