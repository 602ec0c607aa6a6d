# Rules for Prometheus. The chart puts them into a PrometheusRule (`monitoring.rules.enabled`); without the operator of Prometheus,
# name this file in `rule_files`. tests/e2e/tests/kubernetes_suites/monitoring.rs compares every name and label with what the programs publish,
# parses every expression, and looks for the heading that each runbook names. tests/e2e/alerts.yaml tests when rules fire.
groups:
- name: driftkv-clusters
  rules:
  - alert: KVClusterUnavailable
    expr: >-
      max by (namespace, cluster) (driftkv_operator_cluster_condition{type="Available"}) == 0
      unless on (namespace, cluster) driftkv_operator_cluster_nodes{state="desired"} == 0
    for: 2m
    labels: {severity: critical}
    annotations:
      summary: "{{ $labels.namespace }}/{{ $labels.cluster }} has too few nodes for its quorums"
      runbook_url: docs/troubleshooting.md#quorumlost
  - alert: KVClusterDegraded
    expr: max by (namespace, cluster) (driftkv_operator_cluster_condition{type="Degraded"}) == 1
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: "{{ $labels.namespace }}/{{ $labels.cluster }} is not as it should be; the message of its condition Degraded says why"
      runbook_url: docs/troubleshooting.md#begin-here
  - alert: KVClusterNotReady
    expr: max by (namespace, cluster) (driftkv_operator_cluster_condition{type="Ready"}) == 0
    for: 1h
    labels: {severity: warning}
    annotations:
      summary: "{{ $labels.namespace }}/{{ $labels.cluster }} has not come to its spec for an hour"
      runbook_url: docs/troubleshooting.md#waitingfornodes
  # The spec asks for Open and TokensOptional. The result has no reason, so that a new one does not restart the wait.
  - alert: KVClusterNotSecured
    expr: >-
      max by (namespace, cluster) (driftkv_operator_cluster_reason{type="Secured",reason!~"Closed|Open|TokensOptional"})
      unless on (namespace, cluster) driftkv_operator_cluster_nodes{state="desired"} == 0
    for: 30m
    labels: {severity: warning}
    annotations:
      summary: "The security of {{ $labels.namespace }}/{{ $labels.cluster }} is not as its spec asks; the condition Secured says why"
      runbook_url: docs/troubleshooting.md#security
  - alert: KVClusterAtRisk
    expr: >-
      max by (namespace, cluster) (driftkv_operator_cluster_condition{type="AtRisk"}) == 1
      unless on (namespace, cluster) driftkv_operator_cluster_nodes{state="desired"} <= 1
    for: 30m
    labels: {severity: warning}
    annotations:
      summary: "{{ $labels.namespace }}/{{ $labels.cluster }} would lose a quorum with one machine"
      runbook_url: docs/troubleshooting.md#quorumatrisk
  # The nodes' metrics cannot tell a region that never linked from one that was given up.
  - alert: KVClusterNotShared
    expr: >-
      max by (namespace, cluster) (driftkv_operator_cluster_reason{type="Shared",reason!~"RegionsCurrent|RegionBehind|RegionGivenUp"})
      unless on (namespace, cluster) driftkv_operator_cluster_nodes{state="desired"} == 0
    for: 30m
    labels: {severity: warning}
    annotations:
      summary: "A link of {{ $labels.namespace }}/{{ $labels.cluster }} to another region needs attention; the condition Shared says why"
      runbook_url: docs/troubleshooting.md#regions
- name: driftkv-nodes
  rules:
  - alert: DriftkvRequestsFail
    expr: >-
      sum by (namespace, service) (rate(driftkv_operations_total{quorum="none",result=~"quorum_not_reached|deadline_exceeded|not_ready|not_responsible|shutting_down"}[5m]))
      / sum by (namespace, service) (rate(driftkv_operations_total[5m])) > 0.01
    for: 5m
    labels: {severity: critical}
    annotations:
      summary: "{{ $value | humanizePercentage }} of the requests to {{ $labels.namespace }}/{{ $labels.service }} fail"
      runbook_url: docs/troubleshooting.md#requests-fail
  - alert: DriftkvOverloaded
    expr: sum by (namespace, service) (rate(driftkv_operations_total{result="overloaded"}[5m])) > 0
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: "{{ $labels.namespace }}/{{ $labels.service }} refuses requests: it is asked for more than it can do"
      runbook_url: docs/troubleshooting.md#overloaded
  - alert: DriftkvSlowRequests
    expr: histogram_quantile(0.99, sum by (namespace, service, operation, le) (rate(driftkv_operation_duration_seconds_bucket[5m]))) > 1
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: "One {{ $labels.operation }} in a hundred takes longer than 1 s at {{ $labels.namespace }}/{{ $labels.service }}"
      runbook_url: docs/troubleshooting.md#requests-are-slow
  - alert: DriftkvSlowDisk
    expr: histogram_quantile(0.99, sum by (namespace, pod, le) (rate(driftkv_stage_duration_seconds_bucket{stage="sync"}[5m]))) > 0.5
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: "The disk of {{ $labels.namespace }}/{{ $labels.pod }} takes longer than 0.5 s for one sync in a hundred"
      runbook_url: docs/troubleshooting.md#requests-are-slow
  - alert: DriftkvDiskFull
    expr: max by (namespace, pod, path) (driftkv_disk_full) == 1
    for: 1m
    labels: {severity: critical}
    annotations:
      summary: "{{ $labels.namespace }}/{{ $labels.pod }} refuses puts: the volume with {{ $labels.path }} is almost full"
      runbook_url: docs/troubleshooting.md#diskfull
  - alert: DriftkvGarbageStays
    expr: >-
      sum by (namespace, pod) (driftkv_log_bytes{state="garbage"}) > 2 * sum by (namespace, pod) (driftkv_log_bytes{state="live"})
      and sum by (namespace, pod) (driftkv_log_bytes{state="garbage"}) > 2 ^ 30
    for: 1h
    labels: {severity: warning}
    annotations:
      summary: "Compaction does not keep up at {{ $labels.namespace }}/{{ $labels.pod }}: more than two thirds of its log are garbage"
      runbook_url: docs/troubleshooting.md#garbage-stays
  - alert: DriftkvScrubbingStalls
    expr: >-
      sum by (namespace, pod) (increase(driftkv_scrubbed_bytes_total[2d])) == 0
      and sum by (namespace, pod) (min_over_time(driftkv_log_bytes{state="live"}[2d])) > 2 ^ 28
    for: 1h
    labels: {severity: warning}
    annotations:
      summary: "{{ $labels.namespace }}/{{ $labels.pod }} has checked none of its data for two days"
      runbook_url: docs/troubleshooting.md#scrubbing-stalls
  - alert: DriftkvDamageFound
    # A new pod may have counted its damage before its first scrape.
    expr: sum by (namespace, pod) ((driftkv_damage_found_total unless driftkv_damage_found_total offset 1h) or increase(driftkv_damage_found_total[1h])) > 0
    for: 1m
    labels: {severity: warning}
    annotations:
      summary: "{{ $labels.namespace }}/{{ $labels.pod }} has found damage on its disk"
      runbook_url: docs/troubleshooting.md#damage-was-found
  - alert: DriftkvKeysDamaged
    expr: max by (namespace, pod) (driftkv_damaged_keys{state="healing"}) > 0
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: "{{ $labels.namespace }}/{{ $labels.pod }} has {{ $value }} damaged keys that wait for other owners"
      runbook_url: docs/troubleshooting.md#keys-stay-damaged
  - alert: DriftkvKeysLost
    expr: max by (namespace, pod) (driftkv_damaged_keys{state="lost"}) > 0
    for: 1m
    labels: {severity: critical}
    annotations:
      summary: "{{ $labels.namespace }}/{{ $labels.pod }} has {{ $value }} damaged keys that cannot heal"
      runbook_url: docs/troubleshooting.md#keys-are-lost
  - alert: DriftkvIndexFull
    expr: max by (namespace, pod) (driftkv_index_full) == 1
    for: 1m
    labels: {severity: critical}
    annotations:
      summary: "{{ $labels.namespace }}/{{ $labels.pod }} refuses new keys: its index has almost reached its limit of memory"
      runbook_url: docs/troubleshooting.md#indexfull
  - alert: DriftkvIndexFillsUp
    expr: max by (namespace, pod) (driftkv_index_bytes{state="used"}) / max by (namespace, pod) (driftkv_index_bytes{state="limit"}) > 0.75
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: "The index of {{ $labels.namespace }}/{{ $labels.pod }} takes more than three quarters of its limit of memory"
      runbook_url: docs/troubleshooting.md#indexfull
  # A full node has its own alerts. One that keeps falling sick is `recovering` in between.
  - alert: DriftkvNodeSick
    expr: max by (namespace, pod) (driftkv_health{state!~"working|disk_full|index_full"}) == 1
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: "{{ $labels.namespace }}/{{ $labels.pod }} is sick; its metric driftkv_health says how"
      runbook_url: docs/troubleshooting.md#a-node-is-sick
  - alert: DriftkvNodeNotReady
    expr: driftkv_ready == 0 unless on (namespace, pod) driftkv_health{state="working"} == 0
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: "{{ $labels.namespace }}/{{ $labels.pod }} takes no requests"
      runbook_url: docs/troubleshooting.md#nodesnotready
  - alert: DriftkvPeersUnreachable
    expr: max by (namespace, pod) (driftkv_peers{state="unreachable"}) > 0
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: "{{ $labels.namespace }}/{{ $labels.pod }} does not reach {{ $value }} of its peers"
      runbook_url: docs/troubleshooting.md#peers-do-not-reach-each-other
  - alert: DriftkvHintsStay
    expr: min_over_time(driftkv_hints_owed[30m]) > 0
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: "{{ $labels.namespace }}/{{ $labels.pod }} has held writes for {{ $labels.target }} for half an hour"
      runbook_url: docs/troubleshooting.md#hints-stay
  - alert: DriftkvHintsRefused
    expr: sum by (namespace, pod) (increase(driftkv_hints_total{result=~"refused|dropped"}[10m])) > 0
    for: 1m
    labels: {severity: warning}
    annotations:
      summary: "{{ $labels.namespace }}/{{ $labels.pod }} has no room for more hints"
      runbook_url: docs/troubleshooting.md#hints-stay
  - alert: DriftkvReplicasDiffer
    expr: min_over_time(driftkv_partitions{state="dirty"}[30m]) > 0
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: "{{ $labels.namespace }}/{{ $labels.pod }} has had partitions that may differ from another owner's for half an hour"
      runbook_url: docs/troubleshooting.md#replicas-differ
  - alert: DriftkvDotsCorrupt
    expr: sum by (namespace, pod) (increase(driftkv_events_total{event="dots_corrupt"}[1h])) > 0
    for: 1m
    labels: {severity: critical}
    annotations:
      summary: "{{ $labels.namespace }}/{{ $labels.pod }} saw two values under one dot: a damaged disk, or a bug"
      runbook_url: docs/troubleshooting.md#two-values-under-one-dot
  - alert: DriftkvMovesBlocked
    expr: max by (namespace, target) (driftkv_moves_blocked) > 0
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: "Partitions cannot move while {{ $labels.namespace }}/{{ $labels.target }} is away"
      runbook_url: docs/troubleshooting.md#moves-are-blocked
  - alert: DriftkvReapingBlocked
    expr: max by (namespace, target) (driftkv_reap_blocked) > 0
    for: 1h
    labels: {severity: warning}
    annotations:
      summary: "Deleted keys stay on all disks until {{ $labels.namespace }}/{{ $labels.target }} agrees to remove them"
      runbook_url: docs/troubleshooting.md#memberblocks
  - alert: DriftkvClocksDiffer
    expr: >-
      max by (namespace, service) (abs(driftkv_clock_offset_seconds)) > 1
      or max by (namespace, service) (abs(driftkv_region_clock_offset_seconds)) > 1
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: "The clocks of the nodes or regions of {{ $labels.namespace }}/{{ $labels.service }} differ by {{ $value | humanizeDuration }}"
      runbook_url: docs/troubleshooting.md#clocks-differ
  - alert: DriftkvRegionUnreachable
    expr: >-
      max by (namespace, service, region) (driftkv_region_reachable) == 0
      and max by (namespace, service, region) (driftkv_region_linked) == 1
      unless max by (namespace, service, region) (driftkv_region_refused) == 1
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: "No node of {{ $labels.namespace }}/{{ $labels.service }} reaches the region {{ $labels.region }}"
      runbook_url: docs/troubleshooting.md#regionunreachable
  - alert: DriftkvRegionRefused
    expr: >-
      max by (namespace, service, region) (driftkv_region_refused) == 1
      and max by (namespace, service, region) (driftkv_region_linked) == 1
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: "The region {{ $labels.region }} answers {{ $labels.namespace }}/{{ $labels.service }}, but nothing is exchanged; the condition Shared says why"
      runbook_url: docs/troubleshooting.md#regionrefused
  # A link that comes and goes never fires DriftkvRegionUnreachable, so one answer in ten minutes is enough here.
  - alert: DriftkvRegionLags
    expr: >-
      max by (namespace, service, region) (driftkv_region_lag_seconds) > 60
      and max by (namespace, service, region) (max_over_time(driftkv_region_reachable[10m])) == 1
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: "Writes of {{ $labels.namespace }}/{{ $labels.service }} have waited {{ $value | humanizeDuration }} for the region {{ $labels.region }}"
      runbook_url: docs/troubleshooting.md#regionbehind
  - alert: DriftkvRegionBacklogLarge
    expr: max by (namespace, service, region) (driftkv_region_pending_keys) > 400000
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: "A node of {{ $labels.namespace }}/{{ $labels.service }} has {{ $value | humanize }} keys pending for the region {{ $labels.region }}"
      runbook_url: docs/troubleshooting.md#regionbehind
  # The next three divide the room that is left by the growth of the last half hour, and fire below a week.
  - alert: DriftkvRegionAwayDiskFills
    expr: >-
      clamp_min(max by (namespace, pod) (driftkv_disk_bytes{state="free"}) - max by (namespace, pod) (driftkv_disk_bytes{state="reserved"}), 0)
      / (sum by (namespace, pod) (deriv(driftkv_log_bytes{state="live"}[30m])) > 0) < 7 * 86400
      and max by (namespace, pod) (driftkv_region_linked == 1 and (driftkv_region_reachable == 0 or driftkv_region_refused == 1 or driftkv_region_reap_waiting_keys > 0))
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: "While a region or one of its nodes is away, the disk of {{ $labels.namespace }}/{{ $labels.pod }} lasts for {{ $value | humanizeDuration }}"
      runbook_url: docs/troubleshooting.md#a-region-is-away-and-room-runs-out
  - alert: DriftkvRegionAwayIndexFills
    expr: >-
      clamp_min(0.9 * max by (namespace, pod) (driftkv_index_bytes{state="limit"} > 0) - max by (namespace, pod) (driftkv_index_bytes{state="used"}), 0)
      / (sum by (namespace, pod) (deriv(driftkv_index_bytes{state="used"}[30m])) > 0) < 7 * 86400
      and max by (namespace, pod) (driftkv_region_linked == 1 and (driftkv_region_reachable == 0 or driftkv_region_refused == 1 or driftkv_region_reap_waiting_keys > 0))
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: "While a region or one of its nodes is away, the index of {{ $labels.namespace }}/{{ $labels.pod }} takes new keys for {{ $value | humanizeDuration }}"
      runbook_url: docs/troubleshooting.md#a-region-is-away-and-room-runs-out
  - alert: DriftkvRegionAwayQuotaFills
    expr: >-
      clamp_min(1 - max by (namespace, pod) (driftkv_quota_used_ratio), 0)
      / (max by (namespace, pod) (deriv(driftkv_quota_used_ratio[30m])) > 0) < 7 * 86400
      and max by (namespace, pod) (driftkv_region_linked == 1 and (driftkv_region_reachable == 0 or driftkv_region_refused == 1 or driftkv_region_reap_waiting_keys > 0))
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: "While a region or one of its nodes is away, the fullest quota on {{ $labels.namespace }}/{{ $labels.pod }} lasts for {{ $value | humanizeDuration }}"
      runbook_url: docs/troubleshooting.md#a-region-is-away-and-room-runs-out
  - alert: DriftkvNodeAwayDiskFills
    expr: >-
      clamp_min(max by (namespace, pod) (driftkv_disk_bytes{state="free"}) - max by (namespace, pod) (driftkv_disk_bytes{state="reserved"}), 0)
      / (sum by (namespace, pod) (deriv(driftkv_log_bytes{state="live"}[30m])) > 0) < 7 * 86400
      and max by (namespace, pod) (driftkv_reap_blocked == 1)
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: "While a node blocks reaping, the disk of {{ $labels.namespace }}/{{ $labels.pod }} lasts for {{ $value | humanizeDuration }}"
      runbook_url: docs/troubleshooting.md#a-node-is-away-and-room-runs-out
  - alert: DriftkvNodeAwayIndexFills
    expr: >-
      clamp_min(0.9 * max by (namespace, pod) (driftkv_index_bytes{state="limit"} > 0) - max by (namespace, pod) (driftkv_index_bytes{state="used"}), 0)
      / (sum by (namespace, pod) (deriv(driftkv_index_bytes{state="used"}[30m])) > 0) < 7 * 86400
      and max by (namespace, pod) (driftkv_reap_blocked == 1)
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: "While a node blocks reaping, the index of {{ $labels.namespace }}/{{ $labels.pod }} takes new keys for {{ $value | humanizeDuration }}"
      runbook_url: docs/troubleshooting.md#a-node-is-away-and-room-runs-out
  - alert: DriftkvNodeAwayQuotaFills
    expr: >-
      clamp_min(1 - max by (namespace, pod) (driftkv_quota_used_ratio), 0)
      / (max by (namespace, pod) (deriv(driftkv_quota_used_ratio[30m])) > 0) < 7 * 86400
      and max by (namespace, pod) (driftkv_reap_blocked == 1)
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: "While a node blocks reaping, the fullest quota on {{ $labels.namespace }}/{{ $labels.pod }} lasts for {{ $value | humanizeDuration }}"
      runbook_url: docs/troubleshooting.md#a-node-is-away-and-room-runs-out
  - alert: DriftkvCacheAboveTarget
    expr: max by (namespace, pod) (driftkv_cache_used_ratio) > 1.5
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: "A cache on {{ $labels.namespace }}/{{ $labels.pod }} has {{ $value | humanize }} times its target"
      runbook_url: docs/troubleshooting.md#a-cache-stays-above-its-target
  - alert: DriftkvBackupHoldLasts
    expr: max by (namespace, pod) (driftkv_backup_hold) > 0
    for: 1h
    labels: {severity: warning}
    annotations:
      summary: "{{ $labels.namespace }}/{{ $labels.pod }} has been under the hold of a backup for an hour"
      runbook_url: docs/troubleshooting.md#a-hold-lasts
  - alert: DriftkvCertificateEnds
    expr: min by (namespace, pod) (driftkv_certificate_end_timestamp_seconds > 0) - time() < 60 * 86400
    for: 15m
    labels: {severity: critical}
    annotations:
      summary: "The certificate of {{ $labels.namespace }}/{{ $labels.pod }} ends within 60 days"
      runbook_url: docs/troubleshooting.md#the-certificate-ends
  - alert: DriftkvExternalCertificateEnds
    expr: min by (namespace, pod) (driftkv_external_certificate_end_timestamp_seconds > 0) - time() < 7 * 86400
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: "The external certificate of {{ $labels.namespace }}/{{ $labels.pod }} ends within 7 days"
      runbook_url: docs/troubleshooting.md#the-external-certificate-ends
  - alert: DriftkvQuotaNearlyUsed
    expr: max by (namespace, pod) (driftkv_quota_used_ratio) >= 0.8
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: "A bucket or user has used four fifths of its quota on {{ $labels.namespace }}/{{ $labels.pod }}"
      runbook_url: docs/troubleshooting.md#a-quota-is-nearly-used
  - alert: DriftkvSecurityProblem
    expr: max by (namespace, pod) (driftkv_security_problem) > 0
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: "{{ $labels.namespace }}/{{ $labels.pod }} does not use all of its certificates and rights"
      runbook_url: docs/troubleshooting.md#a-folder-has-a-problem
  - alert: DriftkvCallersRefused
    expr: sum by (namespace, pod, reason) (rate(driftkv_refusals_total[5m])) > 1
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: "{{ $labels.namespace }}/{{ $labels.pod }} refuses more than one call a second ({{ $labels.reason }})"
      runbook_url: docs/troubleshooting.md#callers-are-refused
  - alert: DriftkvRedisCommandsRefused
    expr: sum by (namespace, pod, database, allowance) (increase(driftkv_redis_refusals_total[15m])) > 0
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: "Redis database {{ $labels.database }} of {{ $labels.namespace }}/{{ $labels.pod }} refuses commands that need {{ $labels.allowance }}"
      runbook_url: docs/troubleshooting.md#redis-commands-are-refused
  - alert: DriftkvRedisCommandsFail
    expr: sum by (namespace, pod, name) (increase(driftkv_redis_errors_total{reason=~"unsupported|limit"}[15m])) > 0
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: "{{ $labels.namespace }}/{{ $labels.pod }} refuses Redis commands ({{ $labels.name }})"
      runbook_url: docs/troubleshooting.md#redis-commands-fail
  - alert: DriftkvKeyNearLimit
    expr: max by (namespace, pod, limit) (driftkv_keys_near_limit) > 0
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: "A key on {{ $labels.namespace }}/{{ $labels.pod }} has passed three quarters of {{ $labels.limit }}"
      runbook_url: docs/troubleshooting.md#a-key-is-near-a-limit
  - alert: DriftkvFaultsActive
    expr: max by (namespace, pod, kind) (driftkv_faults_active) > 0
    for: 5m
    labels: {severity: info}
    annotations:
      summary: "A fault of kind {{ $labels.kind }} is injected at {{ $labels.namespace }}/{{ $labels.pod }}"
      runbook_url: docs/troubleshooting.md#faults-are-injected
- name: driftkv-operator
  rules:
  - alert: DriftkvOperatorAbsent
    expr: absent(driftkv_operator_leader == 1)
    for: 5m
    labels: {severity: critical}
    annotations:
      summary: No operator of driftkv acts; clusters serve on, and nothing is repaired
      runbook_url: docs/troubleshooting.md#no-operator-acts
  - alert: DriftkvOperatorFails
    expr: sum by (kind) (rate(driftkv_operator_failures_total[10m])) > 0
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: "Passes of the operator of driftkv fail ({{ $labels.kind }})"
      runbook_url: docs/troubleshooting.md#passes-fail
  - alert: DriftkvOperatorBehind
    expr: time() - max by (namespace, cluster) (driftkv_operator_last_success_timestamp_seconds) > 600
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: "No pass over {{ $labels.namespace }}/{{ $labels.cluster }} has succeeded for ten minutes"
      runbook_url: docs/troubleshooting.md#passes-fail
  - alert: DriftkvBackupFailed
    expr: max by (namespace, cluster) (driftkv_operator_backup_failed) > 0
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: "The last backup of {{ $labels.namespace }}/{{ $labels.cluster }} failed, or its schedule is refused"
      runbook_url: docs/troubleshooting.md#backups-fail-or-are-overdue
  - alert: DriftkvBackupOverdue
    expr: time() - max by (namespace, cluster) (driftkv_operator_backup_due_timestamp_seconds) > 7200
    for: 5m
    labels: {severity: critical}
    annotations:
      summary: "A good backup of {{ $labels.namespace }}/{{ $labels.cluster }} has been due for two hours"
      runbook_url: docs/troubleshooting.md#backups-fail-or-are-overdue
