# Tests when the chart's alerts on conditions and health begin and end: promtool test rules tests/e2e/alerts.yaml
# A series has one value a minute. `stale` means that the program has stopped publishing it.
rule_files: [../../charts/driftkv/files/alerts.yaml]
tests:
- name: a change of security that does not end fires, but an unsecured cluster does not
  interval: 1m
  input_series:
  - {series: 'driftkv_operator_cluster_reason{cluster="stuck",type="Secured",reason="AwaitingNodes"}', values: 1x19 stale}
  - {series: 'driftkv_operator_cluster_reason{cluster="stuck",type="Secured",reason="RotatingAdminToken"}', values: _x20 1x19 stale}
  - {series: 'driftkv_operator_cluster_reason{cluster="stuck",type="Secured",reason="Closed"}', values: _x40 1x20}
  - {series: 'driftkv_operator_cluster_nodes{cluster="stuck",state="desired"}', values: 3x60}
  - {series: 'driftkv_operator_cluster_reason{cluster="open",type="Secured",reason="Open"}', values: 1x60}
  - {series: 'driftkv_operator_cluster_reason{cluster="optional",type="Secured",reason="TokensOptional"}', values: 1x60}
  - {series: 'driftkv_operator_cluster_reason{cluster="asleep",type="Secured",reason="Asleep"}', values: 1x60}
  - {series: 'driftkv_operator_cluster_nodes{cluster="asleep",state="desired"}', values: 0x60}
  promql_expr_test:
  - expr: count by (alertname, cluster) (ALERTS{alertstate="firing",cluster!=""})
    eval_time: 29m
    exp_samples: []
  - expr: count by (alertname, cluster) (ALERTS{alertstate="firing",cluster!=""})
    eval_time: 31m
    exp_samples:
    - {labels: '{alertname="KVClusterNotSecured",cluster="stuck"}', value: 1}
  - expr: count by (alertname, cluster) (ALERTS{alertstate="firing",cluster!=""})
    eval_time: 41m
    exp_samples: []
- name: crowded pods fire until they are spread or deleted
  interval: 1m
  input_series:
  - {series: 'driftkv_operator_cluster_condition{cluster="spread",type="AtRisk"}', values: 1x39 0x20}
  - {series: 'driftkv_operator_cluster_nodes{cluster="spread",state="desired"}', values: 3x60}
  - {series: 'driftkv_operator_cluster_condition{cluster="deleted",type="AtRisk"}', values: 1x39 stale}
  - {series: 'driftkv_operator_cluster_condition{cluster="single",type="AtRisk"}', values: 1x60}
  - {series: 'driftkv_operator_cluster_nodes{cluster="single",state="desired"}', values: 1x60}
  promql_expr_test:
  - expr: count by (alertname, cluster) (ALERTS{alertstate="firing",cluster!=""})
    eval_time: 29m
    exp_samples: []
  - expr: count by (alertname, cluster) (ALERTS{alertstate="firing",cluster!=""})
    eval_time: 31m
    exp_samples:
    - {labels: '{alertname="KVClusterAtRisk",cluster="spread"}', value: 1}
    - {labels: '{alertname="KVClusterAtRisk",cluster="deleted"}', value: 1}
  - expr: count by (alertname, cluster) (ALERTS{alertstate="firing",cluster!=""})
    eval_time: 41m
    exp_samples: []
- name: a region that never linked fires until it links or is removed
  interval: 1m
  input_series:
  - {series: 'driftkv_operator_cluster_reason{cluster="late",type="Shared",reason="RegionSecretUnusable"}', values: 1x19 stale}
  - {series: 'driftkv_operator_cluster_reason{cluster="late",type="Shared",reason="RegionLinking"}', values: _x20 1x19 stale}
  - {series: 'driftkv_operator_cluster_reason{cluster="late",type="Shared",reason="RegionsCurrent"}', values: _x40 1x20}
  - {series: 'driftkv_operator_cluster_reason{cluster="removed",type="Shared",reason="RegionUnreachable"}', values: 1x39 stale}
  - {series: 'driftkv_operator_cluster_reason{cluster="survivor",type="Shared",reason="RegionGivenUp"}', values: 1x60}
  - {series: 'driftkv_operator_cluster_reason{cluster="filling",type="Shared",reason="RegionBehind"}', values: 1x60}
  - {series: 'driftkv_operator_cluster_reason{cluster="asleep",type="Shared",reason="RegionUnknown"}', values: 1x60}
  - {series: 'driftkv_operator_cluster_nodes{cluster="asleep",state="desired"}', values: 0x60}
  promql_expr_test:
  - expr: count by (alertname, cluster) (ALERTS{alertstate="firing",cluster!=""})
    eval_time: 29m
    exp_samples: []
  - expr: count by (alertname, cluster) (ALERTS{alertstate="firing",cluster!=""})
    eval_time: 31m
    exp_samples:
    - {labels: '{alertname="KVClusterNotShared",cluster="late"}', value: 1}
    - {labels: '{alertname="KVClusterNotShared",cluster="removed"}', value: 1}
  - expr: count by (alertname, cluster) (ALERTS{alertstate="firing",cluster!=""})
    eval_time: 41m
    exp_samples: []
- name: a node that is not ready gets the alert of its cause
  interval: 1m
  input_series:
  - {series: 'driftkv_health{pod="alone",state="cut_off"}', values: 1x14 0x5}
  - {series: 'driftkv_health{pod="alone",state="working"}', values: 0x14 1x5}
  - {series: 'driftkv_ready{pod="alone"}', values: 0x14 1x5}
  - {series: 'driftkv_health{pod="full",state="disk_full"}', values: 1x14 0x5}
  - {series: 'driftkv_health{pod="full",state="working"}', values: 0x14 1x5}
  - {series: 'driftkv_disk_full{pod="full"}', values: 1x14 0x5}
  - {series: 'driftkv_ready{pod="full"}', values: 0x14 1x5}
  - {series: 'driftkv_health{pod="flapping",state="stalled"}', values: 1x3 0x3 1x3 0x8}
  - {series: 'driftkv_health{pod="flapping",state="recovering"}', values: 0x3 1x3 0x3 1x2 0x5}
  - {series: 'driftkv_health{pod="empty",state="working"}', values: 1x20}
  - {series: 'driftkv_ready{pod="empty"}', values: 0x14 1x5}
  - {series: 'driftkv_ready{pod="old-release"}', values: 0x14 1x5}
  promql_expr_test:
  - expr: count by (alertname, pod) (ALERTS{alertstate="firing",pod!=""})
    eval_time: 4m
    exp_samples:
    - {labels: '{alertname="DriftkvDiskFull",pod="full"}', value: 1}
  - expr: count by (alertname, pod) (ALERTS{alertstate="firing",pod!=""})
    eval_time: 12m
    exp_samples:
    - {labels: '{alertname="DriftkvNodeSick",pod="alone"}', value: 1}
    - {labels: '{alertname="DriftkvNodeSick",pod="flapping"}', value: 1}
    - {labels: '{alertname="DriftkvDiskFull",pod="full"}', value: 1}
    - {labels: '{alertname="DriftkvNodeNotReady",pod="empty"}', value: 1}
    - {labels: '{alertname="DriftkvNodeNotReady",pod="old-release"}', value: 1}
  - expr: count by (alertname, pod) (ALERTS{alertstate="firing",pod!=""})
    eval_time: 16m
    exp_samples: []
- name: the room that is left while a node blocks reaping, and a cache that does not shrink
  interval: 1m
  input_series:
  - {series: 'driftkv_reap_blocked{pod="blocked"}', values: 1x30}
  - {series: 'driftkv_index_bytes{pod="blocked",state="limit"}', values: 10000x30}
  - {series: 'driftkv_index_bytes{pod="blocked",state="used"}', values: 0+10x30}
  - {series: 'driftkv_disk_bytes{pod="blocked",state="free"}', values: 10000x30}
  - {series: 'driftkv_disk_bytes{pod="blocked",state="reserved"}', values: 100x30}
  - {series: 'driftkv_log_bytes{pod="blocked",state="live"}', values: 0+10x30}
  - {series: 'driftkv_quota_used_ratio{pod="blocked"}', values: 0+0.01x30}
  - {series: 'driftkv_reap_blocked{pod="growing"}', values: 0x30}
  - {series: 'driftkv_quota_used_ratio{pod="growing"}', values: 0+0.01x30}
  - {series: 'driftkv_cache_used_ratio{pod="growing"}', values: 2x30}
  - {series: 'driftkv_cache_used_ratio{pod="blocked"}', values: 1.1x30}
  promql_expr_test:
  - expr: count by (alertname, pod) (ALERTS{alertstate="firing",alertname=~".*(NodeAway|Cache).*"})
    eval_time: 25m
    exp_samples:
    - {labels: '{alertname="DriftkvNodeAwayDiskFills",pod="blocked"}', value: 1}
    - {labels: '{alertname="DriftkvNodeAwayIndexFills",pod="blocked"}', value: 1}
    - {labels: '{alertname="DriftkvNodeAwayQuotaFills",pod="blocked"}', value: 1}
    - {labels: '{alertname="DriftkvCacheAboveTarget",pod="growing"}', value: 1}
