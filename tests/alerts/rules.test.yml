# Tests of the alerts, for `promtool test rules`. `make test-alerts` runs them.

rule_files:
  - ../../packaging/prometheus/keyviz-fanout.rules.yml
evaluation_interval: 1m

tests:
  # Two daemons report the same finding. Then the first one stops. The second one knows its public address.
  - name: several daemons, one alert that names what is hot
    interval: 1m
    input_series:
      - series: >-
          keyviz_fanout_finding_share{job="k", instance="a:8090", kind="hot_key", severity="warning", series="writes",
          name="session:42", since="2026-12-23 03:05 UTC", link="/admin/keyviz/#finding=hot_key%3Awrites%3A1"}
        values: 0.537x8 stale
      - series: >-
          keyviz_fanout_finding_share{job="k", instance="b:8090", kind="hot_key", severity="warning", series="writes",
          name="session:42", since="2026-12-23 03:05 UTC", link="https://b.example/admin/keyviz/#finding=hot_key%3Awrites%3A1"}
        values: 0.536x30
      # Another key is hot, too, but less.
      - series: >-
          keyviz_fanout_finding_share{job="k", instance="b:8090", kind="hot_key", severity="warning", series="writes",
          name="session:7", since="2026-12-23 03:05 UTC", link="https://b.example/admin/keyviz/#finding=hot_key%3Awrites%3A2"}
        values: 0.2x30
    alert_rule_test:
      # Somebody knows it at once: the daemon has already waited for three windows.
      - alertname: KeyvizHotKey
        eval_time: 0m
        exp_alerts:
          - exp_labels: { job: k, kind: hot_key, severity: warning }
            exp_annotations:
              summary: session:42 gets 54% of all writes, since 2026-12-23 03:05 UTC.
              description: &hot_key >-
                Find the client that does this, and slow it down or stop it. The page behind the link has the command that finds
                it, and so has `keyviz-fanout findings`. Splitting the key range does not help.
              link: http://a:8090/admin/keyviz/#finding=hot_key%3Awrites%3A1
      - alertname: KeyvizHotKey
        eval_time: 20m
        exp_alerts:
          - exp_labels: { job: k, kind: hot_key, severity: warning }
            exp_annotations:
              summary: session:42 gets 54% of all writes, since 2026-12-23 03:05 UTC.
              description: *hot_key
              link: https://b.example/admin/keyviz/#finding=hot_key%3Awrites%3A1
    promql_expr_test:
      # It did not begin again when the first daemon stopped.
      - expr: count_over_time(ALERTS{alertname="KeyvizHotKey", alertstate="firing"}[31m])
        eval_time: 30m
        exp_samples:
          - labels: '{alertname="KeyvizHotKey", alertstate="firing", job="k", kind="hot_key", severity="warning"}'
            value: 31

  - name: a node that is down is named
    interval: 1m
    input_series:
      - series: >-
          keyviz_fanout_finding_share{job="k", instance="a:8090", kind="node_down", severity="warning", series="writes",
          name="n2", since="2026-12-23 03:05 UTC", link="/admin/keyviz/#finding=x"}
        values: 1x10
    alert_rule_test:
      - alertname: KeyvizNodeDown
        eval_time: 2m
        exp_alerts:
          - exp_labels: { job: k, kind: node_down, severity: critical }
            exp_annotations:
              summary: n2 does not answer, since 2026-12-23 03:05 UTC.
              description: Look whether it runs, read its log, and start it again. Don't restart another node now.
              link: http://a:8090/admin/keyviz/#finding=x

  - name: two clusters, HTTPS
    interval: 1m
    input_series:
      - series: >-
          keyviz_fanout_finding_share{job="k", cluster="one", scheme="https", instance="a:8090", kind="hot_range",
          severity="warning", series="write_bytes", name="c–d", since="2026-12-23 03:05 UTC", link="/admin/keyviz/#finding=x"}
        values: 0.3x10
      - series: >-
          keyviz_fanout_finding_share{job="k", cluster="two", scheme="https", instance="b:8090", kind="hot_range",
          severity="warning", series="reads", name="e–f", since="2026-12-23 03:05 UTC", link="/admin/keyviz/#finding=y"}
        values: 0.4x10
    alert_rule_test:
      - alertname: KeyvizHotRange
        eval_time: 1m
        exp_alerts: []
      - alertname: KeyvizHotRange
        eval_time: 5m
        exp_alerts:
          - exp_labels: { job: k, cluster: one, kind: hot_range, severity: warning }
            exp_annotations:
              summary: "Much more traffic than usual: c–d, with 30% of all write bytes, since 2026-12-23 03:05 UTC."
              description: &hot_range >-
                Find the client that uses these keys, and slow it down or stop it. It can be a batch job, an import, or a new
                release. The page behind the link has the command that finds it. Splitting the key range does not help.
              link: https://a:8090/admin/keyviz/#finding=x
          - exp_labels: { job: k, cluster: two, kind: hot_range, severity: warning }
            exp_annotations:
              summary: "Much more traffic than usual: e–f, with 40% of all reads, since 2026-12-23 03:05 UTC."
              description: *hot_range
              link: https://b:8090/admin/keyviz/#finding=y

  - name: alerts about commands name them
    interval: 1m
    input_series:
      - series: >-
          keyviz_fanout_finding_share{job="k", cluster="one", instance="a:8090", kind="errors", severity="warning",
          series="writes", name="SET", since="2026-12-23 03:05 UTC", link="https://a/#finding=x"}
        values: 0.3x10
      - series: >-
          keyviz_fanout_finding_share{job="k", cluster="one", instance="a:8090", kind="slow", severity="warning",
          series="reads", name="GET", leader="n3", since="2026-12-23 03:05 UTC", link="https://a/#finding=y"}
        values: 0x10
    alert_rule_test:
      - alertname: KeyvizErrors
        eval_time: 5m
        exp_alerts:
          - exp_labels: { job: k, cluster: one, kind: errors, severity: critical }
            exp_annotations:
              summary: 30% of all SET requests fail, since 2026-12-23 03:05 UTC.
              description: >-
                Read the errors in the clients' logs. If they say that a request is wrong, undo the client's last release. If they
                say NOTLEADER or a timeout, read the nodes' logs: a node or the network between them has a problem.
              link: https://a/#finding=x
      - alertname: KeyvizSlow
        eval_time: 5m
        exp_alerts:
          - exp_labels: { job: k, cluster: one, kind: slow, severity: warning }
            exp_annotations:
              summary: Clients wait much longer than usual for GET on n3, since 2026-12-23 03:05 UTC.
              description: >-
                Check the CPU and the disk of each node, first of the leader: another program may use them, or the disk may be full.
                Then check the network between the nodes.
              link: https://a/#finding=y

  # The only daemon starts again, and has no findings for two minutes.
  - name: a restart does not end an alert
    interval: 1m
    input_series:
      - series: keyviz_fanout_finding_share{job="k", instance="a:8090", kind="surge", severity="warning", series="reads"}
        values: 1x10 stale _ 1x10 stale
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="KeyvizSurge", alertstate="firing"}[20m])
        eval_time: 20m
        exp_samples:
          - labels: '{alertname="KeyvizSurge", alertstate="firing", job="k", kind="surge", severity="warning"}'
            value: 16
      - expr: ALERTS{alertstate="firing"}
        eval_time: 40m
        exp_samples: []

  - name: each kind has an alert
    interval: 1m
    input_series:
      - series: keyviz_fanout_finding_share{instance="a:8090", kind="drop", severity="warning", series="reads"}
        values: 1x40
      - series: keyviz_fanout_finding_share{instance="a:8090", kind="surge", severity="warning", series="reads"}
        values: 1x40
      - series: keyviz_fanout_finding_share{instance="a:8090", kind="hot_key", severity="warning", series="writes"}
        values: 1x40
      - series: keyviz_fanout_finding_share{instance="a:8090", kind="hot_range", severity="warning", series="reads"}
        values: 1x40
      - series: keyviz_fanout_finding_share{instance="a:8090", kind="moving", severity="warning", series="reads"}
        values: 1x40
      - series: keyviz_fanout_finding_share{instance="a:8090", kind="scan", severity="warning", series="reads"}
        values: 1x40
      - series: keyviz_fanout_finding_share{instance="a:8090", kind="leader_skew", severity="warning", series="writes"}
        values: 1x40
      - series: keyviz_fanout_finding_share{instance="a:8090", kind="errors", severity="warning", series="writes"}
        values: 0.3x40
      - series: keyviz_fanout_finding_share{instance="a:8090", kind="hot_reads", severity="warning", series="reads"}
        values: 1x40
      # An alert also fires if a finding has no share.
      - series: keyviz_fanout_finding_share{instance="a:8090", kind="slow", severity="warning", series="writes"}
        values: 0x40
      - series: keyviz_fanout_finding_share{instance="a:8090", kind="leaders_apart", severity="warning", series="writes"}
        values: 0x40
    promql_expr_test:
      - expr: count by (alertname, kind) (ALERTS{alertstate="firing"})
        eval_time: 35m
        exp_samples:
          - { labels: '{alertname="KeyvizDrop", kind="drop"}', value: 1 }
          - { labels: '{alertname="KeyvizSurge", kind="surge"}', value: 1 }
          - { labels: '{alertname="KeyvizHotKey", kind="hot_key"}', value: 1 }
          - { labels: '{alertname="KeyvizHotRange", kind="hot_range"}', value: 1 }
          - { labels: '{alertname="KeyvizMovingHotSpot", kind="moving"}', value: 1 }
          - { labels: '{alertname="KeyvizScan", kind="scan"}', value: 1 }
          - { labels: '{alertname="KeyvizLeaderSkew", kind="leader_skew"}', value: 1 }
          - { labels: '{alertname="KeyvizLeadersApart", kind="leaders_apart"}', value: 1 }
          - { labels: '{alertname="KeyvizErrors", kind="errors"}', value: 1 }
          - { labels: '{alertname="KeyvizSlow", kind="slow"}', value: 1 }
          - { labels: '{alertname="KeyvizHotReads", kind="hot_reads"}', value: 1 }

  # A finding of the severity `info`, a short scan, and short problems.
  - name: nothing fires in a healthy cluster
    interval: 1m
    input_series:
      - series: up{job="keyviz-fanout", instance="a:8090"}
        values: 1x20 0 0 1x40
      - series: keyviz_fanout_finding_share{instance="a:8090", kind="hot_range", severity="info", series="reads"}
        values: 1x60
      - series: keyviz_fanout_finding_share{instance="a:8090", kind="scan", severity="warning", series="reads"}
        values: 1x20 stale
      - series: keyviz_fanout_history_failing{instance="a:8090"}
        values: 0x20 1x5 0x40
      # Test times begin at 0, so this is one minute ago.
      - series: keyviz_fanout_history_last_write_timestamp_seconds{instance="a:8090"}
        values: 0 0+60x60
      - series: keyviz_fanout_peer_breaker_open{instance="a:8090", node="n1:8080"}
        values: 0x20 1x3 0x40
      - series: keyviz_fanout_unlisted_members{instance="a:8090"}
        values: 0x20 1x5 0x40
      - series: keyviz_fanout_config_last_reload_successful{instance="a:8090"}
        values: 1x20 0x2 1x40
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertstate="firing"}[1h])
        eval_time: 1h
        exp_samples: []

  - name: each problem of a daemon has an alert
    interval: 1m
    input_series:
      - series: up{job="keyviz-fanout", instance="a:8090"}
        values: 0x60
      # This one fails.
      - series: keyviz_fanout_history_failing{instance="b:8090"}
        values: 1x60
      # This one hangs.
      - series: keyviz_fanout_history_failing{instance="c:8090"}
        values: 0x60
      - series: keyviz_fanout_history_last_write_timestamp_seconds{instance="c:8090"}
        values: 0x60
      - series: keyviz_fanout_own_node_up{instance="b:8090"}
        values: 0x60
      - series: keyviz_fanout_own_node_up{instance="c:8090"}
        values: 1x60
      # Two daemons can't reach the same node.
      - series: keyviz_fanout_peer_breaker_open{instance="b:8090", node="n1:8080"}
        values: 1x60
      - series: keyviz_fanout_peer_breaker_open{instance="c:8090", node="n1:8080"}
        values: 1x60
      - series: keyviz_fanout_unlisted_members{instance="b:8090"}
        values: 2x60
      - series: keyviz_fanout_config_last_reload_successful{instance="b:8090"}
        values: 0x60
      - series: keyviz_fanout_source_failing{instance="b:8090", source="metrics", node="n1:8080"}
        values: 1x60
      - series: keyviz_fanout_source_failing{instance="b:8090", source="metrics", node="n2:8080"}
        values: 0x60
      - series: keyviz_fanout_config_lost_mounts{instance="b:8090"}
        values: 0x60
      - series: keyviz_fanout_config_lost_mounts{instance="c:8090"}
        values: 1x60
    promql_expr_test:
      - expr: count by (alertname, instance, node) (ALERTS{alertstate="firing"})
        eval_time: 50m
        exp_samples:
          - { labels: '{alertname="KeyvizFanoutDown", instance="a:8090"}', value: 1 }
          - { labels: '{alertname="KeyvizFanoutNotRecording", instance="b:8090"}', value: 1 }
          - { labels: '{alertname="KeyvizFanoutNotRecording", instance="c:8090"}', value: 1 }
          - { labels: '{alertname="KeyvizFanoutOwnNodeDown", instance="b:8090"}', value: 1 }
          - { labels: '{alertname="KeyvizFanoutNodeMissing", node="n1:8080"}', value: 1 }
          - { labels: '{alertname="KeyvizFanoutMemberNotAsked"}', value: 1 }
          - { labels: '{alertname="KeyvizFanoutEditRefused", instance="b:8090"}', value: 1 }
          - { labels: '{alertname="KeyvizFanoutSourceFailing", instance="b:8090", node="n1:8080"}', value: 1 }
          - { labels: '{alertname="KeyvizFanoutEditsLost", instance="c:8090"}', value: 1 }

  # Each cluster has its own settings. In "eu", host c gets an edit after 30 minutes. In "us", the rollout takes five.
  - name: a host that misses an edit for ten minutes
    interval: 1m
    input_series:
      - series: keyviz_fanout_config_shared_hash{cluster="eu", instance="a:8090"}
        values: 281474976710654x4 281474976710655x55
      - series: keyviz_fanout_config_shared_hash{cluster="eu", instance="b:8090"}
        values: 281474976710654x4 281474976710655x55
      - series: keyviz_fanout_config_shared_hash{cluster="eu", instance="c:8090"}
        values: 281474976710654x34 281474976710655x25
      - series: keyviz_fanout_config_shared_hash{cluster="us", instance="d:8090"}
        values: 7x4 8x55
      - series: keyviz_fanout_config_shared_hash{cluster="us", instance="e:8090"}
        values: 7x9 8x50
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertstate="firing"}[14m])
        eval_time: 14m
        exp_samples: []
      - expr: count by (alertname, cluster) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - { labels: '{alertname="KeyvizFanoutSettingsDiffer", cluster="eu"}', value: 1 }
      - expr: ALERTS
        eval_time: 36m
        exp_samples: []
