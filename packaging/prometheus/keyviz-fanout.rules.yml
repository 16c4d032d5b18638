# Alerts of keyviz-fanout, for Prometheus 2.42 or later. How to install them: docs/alerts.md
#
# Several daemons can watch the same cluster and report the same findings. So most alerts leave out the label `instance`,
# and fire once per cluster. If one Prometheus watches several clusters, give their targets the label `cluster`.

groups:
  # What is unusual in the traffic. The daemon reports a finding only after three unusual windows, usually three minutes.
  # So `for` is longer than 0 only where somebody should not be disturbed at once. `keep_firing_for` bridges a restart of
  # the daemon, and short pauses of a key that is hot again and again.
  - name: keyviz-fanout findings
    rules:
      - alert: KeyvizLeadersApart
        expr: max by (job, cluster, kind) (keyviz_fanout_finding_share{kind="leaders_apart", severity="warning"})
        # An election can take some seconds, and then all is well again.
        for: 1m
        keep_firing_for: 5m
        labels:
          severity: critical
        annotations:
          summary: Redis SET, HSET, INCR and MULTI/EXEC fail on some keys, because two nodes lead instead of one.
          description: >-
            Let one node lead all keys: the page behind the link has the command, and so has `keyviz-fanout findings`. It moves
            no data.
          # The page, with this finding chosen. Without `server.public_url`, at the address that Prometheus reads.
          link: &link >-
            {{ with printf "topk(1, keyviz_fanout_finding_share{kind=%q, severity='warning', job=%q, cluster=%q})"
            $labels.kind $labels.job $labels.cluster | query }}{{ with first . }}{{ if match "^/" .Labels.link }}{{
            or .Labels.scheme "http" }}://{{ .Labels.instance }}{{ end }}{{ .Labels.link }}{{ end }}{{ end }}

      - alert: KeyvizDrop
        expr: max by (job, cluster, kind) (keyviz_fanout_finding_share{kind="drop", severity="warning"})
        # This can be an outage.
        for: 0m
        keep_firing_for: 5m
        labels:
          severity: critical
        annotations:
          summary: The cluster has much less traffic than usual.
          description: >-
            Read the clients' logs: do they run, get errors, or wait? If they wait, check the CPU and the disk of the nodes.
          link: *link

      - alert: KeyvizErrors
        expr: max by (job, cluster, kind) (keyviz_fanout_finding_share{kind="errors", severity="warning"})
        # Clients try again, and an election is over after some seconds.
        for: 1m
        keep_firing_for: 5m
        labels:
          severity: critical
        annotations:
          summary: >-
            {{ with printf "100 * topk(1, keyviz_fanout_finding_share{kind=%q, severity='warning', job=%q, cluster=%q})"
            $labels.kind $labels.job $labels.cluster | query }}{{ with first . }}{{ printf "%.0f%%" .Value }} of all
            {{ .Labels.name }} requests fail, since {{ .Labels.since }}.{{- end }}{{ end }}
          description: >-
            Read the errors in the clients' logs. If they say that a request is wrong, undo the client's last release. If they
            say NOTLEADER or a timeout, read the nodes' logs: a node or the network between them has a problem.
          link: *link

      - alert: KeyvizSlow
        expr: max by (job, cluster, kind) (keyviz_fanout_finding_share{kind="slow", severity="warning"})
        for: 2m
        keep_firing_for: 5m
        labels:
          severity: warning
        annotations:
          summary: >-
            {{ with printf "topk(1, keyviz_fanout_finding_share{kind=%q, severity='warning', job=%q, cluster=%q})"
            $labels.kind $labels.job $labels.cluster | query }}{{ with first . }}Clients wait much longer than usual for
            {{ .Labels.name }}{{ with .Labels.leader }} on {{ . }}{{ end }}, since {{ .Labels.since }}.{{- end }}{{ end }}
          description: >-
            Check the CPU and the disk of each node, first of the leader: another program may use them, or the disk may be full.
            Then check the network between the nodes.
          link: *link

      - alert: KeyvizHotReads
        expr: max by (job, cluster, kind) (keyviz_fanout_finding_share{kind="hot_reads", severity="warning"})
        # Many rises are short, and nodes answer reads quickly.
        for: 5m
        keep_firing_for: 5m
        labels:
          severity: warning
        annotations:
          summary: >-
            {{ with printf "100 * topk(1, keyviz_fanout_finding_share{kind=%q, severity='warning', job=%q, cluster=%q})"
            $labels.kind $labels.job $labels.cluster | query }}{{ with first . }}Many more reads than usual:
            {{ .Labels.name }}, with {{ printf "%.0f%%" .Value }} of all reads, since {{ .Labels.since }}.
            {{- end }}{{ end }}
          description: >-
            Find the client that reads so much, and slow it down or stop it. The page behind the link has the command that finds
            it.
          link: *link

      - alert: KeyvizHotKey
        expr: max by (job, cluster, kind) (keyviz_fanout_finding_share{kind="hot_key", severity="warning"})
        # The three windows are enough.
        for: 0m
        keep_firing_for: 5m
        labels:
          severity: warning
        annotations:
          summary: >-
            {{ with printf "100 * topk(1, keyviz_fanout_finding_share{kind=%q, severity='warning', job=%q, cluster=%q})"
            $labels.kind $labels.job $labels.cluster | query }}{{ with first . }}{{ .Labels.name }} gets
            {{ printf "%.0f%%" .Value }} of all {{ .Labels.series | reReplaceAll "_" " " }}, since {{ .Labels.since }}.
            {{- end }}{{ end }}
          description: >-
            Find the client that does this, and slow it down or stop it. The page behind the link has the command that finds it,
            and so has `keyviz-fanout findings`. Splitting the key range does not help.
          link: *link

      - alert: KeyvizHotRange
        expr: max by (job, cluster, kind) (keyviz_fanout_finding_share{kind="hot_range", severity="warning"})
        # For a window, a hot key can look like a hot range. `KeyvizHotKey` then says more, and one alert is enough.
        for: 2m
        keep_firing_for: 5m
        labels:
          severity: warning
        annotations:
          summary: >-
            {{ with printf "100 * topk(1, keyviz_fanout_finding_share{kind=%q, severity='warning', job=%q, cluster=%q})"
            $labels.kind $labels.job $labels.cluster | query }}{{ with first . }}Much more traffic than usual:
            {{ .Labels.name }}, with {{ printf "%.0f%%" .Value }} of all
            {{ .Labels.series | reReplaceAll "_" " " }}, since {{ .Labels.since }}.{{- end }}{{ end }}
          description: >-
            Find the client that uses these keys, and slow it down or stop it. It can be a batch job, an import, or a new
            release. The page behind the link has the command that finds it. Splitting the key range does not help.
          link: *link

      - alert: KeyvizSurge
        expr: max by (job, cluster, kind) (keyviz_fanout_finding_share{kind="surge", severity="warning"})
        # Many surges are short, and a cluster that keeps up needs no help.
        for: 5m
        keep_firing_for: 5m
        labels:
          severity: warning
        annotations:
          summary: All key ranges have much more traffic than usual.
          description: >-
            Find the clients that send so much, and slow them down. It can be a new release, a batch job, or retries after
            errors. The page behind the link has the command that finds them. Splitting key ranges or another leader does not
            help.
          link: *link

      - alert: KeyvizMovingHotSpot
        expr: max by (job, cluster, kind) (keyviz_fanout_finding_share{kind="moving", severity="warning"})
        # An import does the same, and is often over by then.
        for: 15m
        keep_firing_for: 5m
        labels:
          severity: warning
        annotations:
          summary: A hot spot moves through the keys in one direction.
          description: >-
            If the store is slow, find the client that writes these keys, and slow it down. Otherwise, do nothing. So that
            it does not come back, let the keys begin with a part that differs, such as the id of a user. Splitting the key
            range does not help, because the next keys are again in one place.
          link: *link

      - alert: KeyvizLeaderSkew
        expr: max by (job, cluster, kind) (keyviz_fanout_finding_share{kind="leader_skew", severity="warning"})
        # This is no problem while the node is fast enough.
        for: 15m
        keep_firing_for: 5m
        labels:
          severity: info
        annotations:
          summary: One node leads the Raft groups that have most of the writes.
          description: >-
            This alone slows nothing down. If the store is slow, check the CPU and the disk of this node. Don't give one of its
            Raft groups to another node: some requests of clients can fail then.
          link: *link

      - alert: KeyvizScan
        expr: max by (job, cluster, kind) (keyviz_fanout_finding_share{kind="scan", severity="warning"})
        # A backup is a scan, too. This is only for your information, and only if it takes long.
        for: 30m
        keep_firing_for: 5m
        labels:
          severity: info
        annotations:
          summary: For more than half an hour, a client has been reading or writing all keys, one after the other.
          description: >-
            If the store is slow, find the client that does this, and slow it down. Otherwise, let it finish. It can be a backup,
            an export or an import.
          link: *link

      - alert: KeyvizNodeDown
        expr: max by (job, cluster, kind) (keyviz_fanout_finding_share{kind="node_down", severity="warning"})
        # A planned restart is over by then.
        for: 1m
        keep_firing_for: 5m
        labels:
          severity: critical
        annotations:
          summary: >-
            {{ with printf "topk(1, keyviz_fanout_finding_share{kind=%q, severity='warning', job=%q, cluster=%q})"
            $labels.kind $labels.job $labels.cluster | query }}{{ with first . }}{{ .Labels.name }} does not answer,
            since {{ .Labels.since }}.{{- end }}{{ end }}
          description: Look whether it runs, read its log, and start it again. Don't restart another node now.
          link: *link

      - alert: KeyvizElections
        expr: max by (job, cluster, kind) (keyviz_fanout_finding_share{kind="elections", severity="warning"})
        # The four elections are enough.
        for: 0m
        keep_firing_for: 5m
        labels:
          severity: critical
        annotations:
          summary: >-
            {{ with printf "topk(1, keyviz_fanout_finding_share{kind=%q, severity='warning', job=%q, cluster=%q})"
            $labels.kind $labels.job $labels.cluster | query }}{{ with first . }}The leader changes again and again,
            since {{ .Labels.since }}.{{- end }}{{ end }}
          description: Check the network between the nodes, and the CPU and the disk of the last leaders.
          link: *link

      - alert: KeyvizScriptsOnFollower
        expr: max by (job, cluster, kind) (keyviz_fanout_finding_share{kind="scripts_on_follower", severity="warning"})
        # Clients that follow the leader have found it by then.
        for: 1m
        keep_firing_for: 5m
        labels:
          severity: critical
        annotations:
          summary: >-
            {{ with printf "topk(1, keyviz_fanout_finding_share{kind=%q, severity='warning', job=%q, cluster=%q})"
            $labels.kind $labels.job $labels.cluster | query }}{{ with first . }}{{ .Labels.name }} fails at a follower,
            since {{ .Labels.since }}.{{- end }}{{ end }}
          description: Connect the clients that run scripts to the leader. Followers don't pass scripts on.
          link: *link

      - alert: KeyvizNodeSlow
        expr: max by (job, cluster, kind) (keyviz_fanout_finding_share{kind="node_slow", severity="warning"})
        # As for `KeyvizSlow`.
        for: 2m
        keep_firing_for: 5m
        labels:
          severity: warning
        annotations:
          summary: >-
            {{ with printf "topk(1, keyviz_fanout_finding_share{kind=%q, severity='warning', job=%q, cluster=%q})"
            $labels.kind $labels.job $labels.cluster | query }}{{ with first . }}{{ .Labels.name }} is slow,
            since {{ .Labels.since }}.{{- end }}{{ end }}
          description: Check the CPU, the disk and the network of this node.
          link: *link

      - alert: KeyvizNodeBehind
        expr: max by (job, cluster, kind) (keyviz_fanout_finding_share{kind="node_behind", severity="warning"})
        # After a restart, a node needs some minutes to catch up.
        for: 10m
        keep_firing_for: 5m
        labels:
          severity: warning
        annotations:
          summary: >-
            {{ with printf "topk(1, keyviz_fanout_finding_share{kind=%q, severity='warning', job=%q, cluster=%q})"
            $labels.kind $labels.job $labels.cluster | query }}{{ with first . }}{{ .Labels.name }} is behind the Raft log,
            since {{ .Labels.since }}.{{- end }}{{ end }}
          description: Check the disk and the network of this node. Until it has caught up, don't restart another one.
          link: *link

      - alert: KeyvizRaftQueue
        expr: max by (job, cluster, kind) (keyviz_fanout_finding_share{kind="raft_queue", severity="warning"})
        # Raft sends again what was dropped.
        for: 2m
        keep_firing_for: 5m
        labels:
          severity: warning
        annotations:
          summary: >-
            {{ with printf "topk(1, keyviz_fanout_finding_share{kind=%q, severity='warning', job=%q, cluster=%q})"
            $labels.kind $labels.job $labels.cluster | query }}{{ with first . }}The Raft queue of {{ .Labels.name }} is full,
            since {{ .Labels.since }}.{{- end }}{{ end }}
          description: Check the CPU and the disk of this node. If clients write much, slow them down.
          link: *link

      - alert: KeyvizCompactionDebt
        expr: max by (job, cluster, kind) (keyviz_fanout_finding_share{kind="compaction_debt", severity="warning"})
        # After an import, the store catches up by itself.
        for: 15m
        keep_firing_for: 5m
        labels:
          severity: warning
        annotations:
          summary: >-
            {{ with printf "topk(1, keyviz_fanout_finding_share{kind=%q, severity='warning', job=%q, cluster=%q})"
            $labels.kind $labels.job $labels.cluster | query }}{{ with first . }}{{ .Labels.name }} does not keep up with compaction,
            since {{ .Labels.since }}.{{- end }}{{ end }}
          description: Check the disk of this node, and slow down clients that write much.
          link: *link

      - alert: KeyvizCostly
        expr: max by (job, cluster, kind) (keyviz_fanout_finding_share{kind="costly", severity="warning"})
        # A report or an export is often over by then.
        for: 5m
        keep_firing_for: 5m
        labels:
          severity: warning
        annotations:
          summary: >-
            {{ with printf "topk(1, keyviz_fanout_finding_share{kind=%q, severity='warning', job=%q, cluster=%q})"
            $labels.kind $labels.job $labels.cluster | query }}{{ with first . }}Large reads: {{ .Labels.name }},
            since {{ .Labels.since }}.{{- end }}{{ end }}
          description: Find the client, and let it read less. The page behind the link has the command that finds it.
          link: *link

      - alert: KeyvizConflicts
        expr: max by (job, cluster, kind) (keyviz_fanout_finding_share{kind="conflicts", severity="warning"})
        # Nodes repeat these writes, so a short time does no harm.
        for: 5m
        keep_firing_for: 5m
        labels:
          severity: warning
        annotations:
          summary: >-
            {{ with printf "topk(1, keyviz_fanout_finding_share{kind=%q, severity='warning', job=%q, cluster=%q})"
            $labels.kind $labels.job $labels.cluster | query }}{{ with first . }}Clients write the same keys at once,
            since {{ .Labels.since }}.{{- end }}{{ end }}
          description: Find the clients, and let them take turns. The page behind the link has the command that finds them.
          link: *link

      - alert: KeyvizSlowTail
        expr: max by (job, cluster, kind) (keyviz_fanout_finding_share{kind="slow_tail", severity="warning"})
        # As for `KeyvizSlow`.
        for: 2m
        keep_firing_for: 5m
        labels:
          severity: warning
        annotations:
          summary: >-
            {{ with printf "topk(1, keyviz_fanout_finding_share{kind=%q, severity='warning', job=%q, cluster=%q})"
            $labels.kind $labels.job $labels.cluster | query }}{{ with first . }}Some {{ .Labels.name }} requests take seconds,
            since {{ .Labels.since }}.{{- end }}{{ end }}
          description: Find the keys and the clients that wait so long. The page behind the link has the command that finds them.
          link: *link

  - name: keyviz-fanout
    rules:
      - alert: KeyvizFanoutDown
        expr: up{job="keyviz-fanout"} == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Prometheus can't read the metrics of keyviz-fanout on {{ $labels.instance }}.
          description: >-
            On that host, run `keyviz-fanout status`. If all is well there, look at the page "Targets" of Prometheus: it
            shows the error.

      # Without new data, there are no new findings.
      - alert: KeyvizFanoutNotRecording
        expr: >-
          keyviz_fanout_history_failing == 1
          or time() - keyviz_fanout_history_last_write_timestamp_seconds > 900
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: keyviz-fanout on {{ $labels.instance }} records nothing, so it does not notice what is unusual.
          description: On that host, `keyviz-fanout status` says why.

      - alert: KeyvizFanoutOwnNodeDown
        expr: keyviz_fanout_own_node_up == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The elastickv node on the host of {{ $labels.instance }} does not answer.
          description: On that host, check whether the node runs. `keyviz-fanout peers` says what is wrong with it.

      - alert: KeyvizFanoutNodeMissing
        expr: max by (job, cluster, node) (keyviz_fanout_peer_breaker_open) == 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: keyviz-fanout can't reach the node {{ $labels.node }}, so some traffic is missing.
          description: Check whether the node runs. `keyviz-fanout peers` says what is wrong with it.

      - alert: KeyvizFanoutMemberNotAsked
        expr: max by (job, cluster) (keyviz_fanout_unlisted_members) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: keyviz-fanout does not ask all members of the cluster, so some traffic is missing.
          description: "`keyviz-fanout status` names the members that are not asked. Add their addresses to `fanout.peers`."

      - alert: KeyvizFanoutSourceFailing
        expr: keyviz_fanout_source_failing == 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: keyviz-fanout on {{ $labels.instance }} can't read the {{ $labels.source }} of the node {{ $labels.node }}.
          description: Findings that need them are missing. On that host, `keyviz-fanout status` says why.

      - alert: KeyvizFanoutEditRefused
        expr: keyviz_fanout_config_last_reload_successful == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The configuration file of keyviz-fanout on {{ $labels.instance }} has a mistake.
          description: The old configuration is still active. On that host, `keyviz-fanout check` finds the mistake.

      - alert: KeyvizFanoutEditsLost
        expr: keyviz_fanout_config_lost_mounts > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Edits don't reach keyviz-fanout on {{ $labels.instance }}, because a mounted file was replaced on the host.
          description: Restart the container, and mount the folder instead of the file. `keyviz-fanout status` names the file.

      # The value is the number of different configurations. They also differ while an edit is rolled out.
      - alert: KeyvizFanoutSettingsDiffer
        expr: count by (job, cluster) (count_values by (job, cluster) ("hash", keyviz_fanout_config_shared_hash)) > 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: The hosts of keyviz-fanout have {{ $value }} different sets of peers, timeouts, body cap and merge rules.
          description: >-
            Most likely an edit was forgotten on one host. The metric `keyviz_fanout_config_shared_hash` shows which hosts
            agree. If the daemons reach each other, `keyviz-fanout status` names the host and the key.
