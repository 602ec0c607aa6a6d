# The behaviour that all clients share. tests/store/tests/clients runs each scenario through each driver (README.md).
#
# A scenario gets a new cluster in each of its `modes` (default: leaderless and leader), and a client that is given the
# address of every node. A tap stands before each node of an unsecured cluster. It records the calls, can spoil them,
# and makes the pages of listings three keys long.
#
#   cluster   nodes (3), zones, flags, closed, without_ring, and own_addresses: taps (default), silent, foreign or swapped
#   connect   more fields for `connect`; `given` is the number of addresses, and `environment` is that of the driver
#
# A step with `op` is a call of the driver. It must succeed, unless it has `error`. Its bucket is `b`.
#   ok        the result; lists of keys, members and siblings are sorted first
#   error     fields of the error; its message must contain `message`
#   sent      what the taps saw of the call: writes, retries, nodes (at least), in_session, fields of the last request
#   soon      repeats the call until it is as expected
# The taps also check every call. Its attempts keep their request id, and say `is_retry` after an unknown outcome.
#
# A step with `do` acts on the cluster or checks it. tests/store/tests/clients/scenario.rs explains each.

- name: put_replaces_and_delete_deletes
  steps:
    - {op: get, key: k, ok: null}
    - {op: put, key: k, value: one}
    - {op: put, key: k, value: two, r: 2, w: 3, sent: {writes: 1, retries: 0, w: 3}}
    - {op: get, key: k, mode: monotonic, r: 3, ok: two, sent: {r: 3}}
    - {op: get, bucket: other, key: k, ok: null}
    - {op: create, key: k, value: three, error: {code: ALREADY_EXISTS, maybe_applied: false}, sent: {writes: 1}}
    - {op: delete, key: k}
    - {op: get, key: k, mode: monotonic, ok: null}
    - {op: create, key: k, value: ""}
    - {op: get, key: k, mode: monotonic, ok: ""}
    - {op: put, key: k, value: v, w: 9, error: {code: INVALID_ARGUMENT, maybe_applied: false}}

- name: a_write_beyond_a_quota_is_not_repeated
  modes: [leaderless]
  cluster: {flags: [--bucket, "b,max-keys=1"]}
  steps:
    - {op: put, key: k, value: one, w: 3}
    - {op: put, key: l, value: two, error: {code: DISK_FULL, maybe_applied: false, message: quota}, sent: {writes: 1}}

- name: siblings_are_an_error_until_they_are_merged
  modes: [leaderless]
  steps:
    - {do: sibling, key: k, value: a}
    - {do: sibling, key: k, value: b}
    - {op: get, key: k, error: {code: SIBLINGS, values: [a, b], message: merge}}
    - {op: items, error: {code: SIBLINGS, values: [a, b]}}
    - {op: siblings, key: k, ok: {values: [a, b], expires_at_ms: [0, 0]}}
    - {op: update, key: k, value: c, error: {code: SIBLINGS}, sent: {writes: 0}}
    - {op: update, key: k, value: c, merge: true, ok: [a+b]}
    - {op: get, key: k, ok: c}
    - {do: sibling, key: k, value: c}
    - {op: get, key: k, error: {code: SIBLINGS, values: [c, c]}}
    - {do: sibling, key: k, value: d}
    - {op: put, key: k, value: e}
    - {op: get, key: k, ok: e}
    - {do: sibling, key: k, value: f}
    - {op: delete, key: k}
    - {op: get, key: k, ok: null}

- name: equal_siblings_stay_apart
  modes: [leaderless]
  steps:
    # Two clients change 5 to 6 at the same time.
    - {op: put, key: k, value: "5"}
    - {do: meanwhile, key: k, value: "6"}
    - {op: update, key: k, value: "6", ok: ["5"]}
    - {op: get, key: k, error: {code: SIBLINGS, values: ["6", "6"]}}
    - {op: get_many, keys: [k], ok: [{error: {code: SIBLINGS, values: ["6", "6"]}}]}
    - {op: items, error: {code: SIBLINGS, values: ["6", "6"]}}
    - {op: update, key: k, value: "7", error: {code: SIBLINGS, values: ["6", "6"]}, sent: {writes: 0}}
    - {op: update, key: k, value: "7", merge: true, ok: ["6+6"]}
    - {op: get, key: k, ok: "7"}

- name: a_bucket_needs_a_name
  modes: [leaderless]
  cluster: {nodes: 1}
  steps:
    - {op: put, bucket: "", key: k, value: a, error: {code: INVALID_ARGUMENT, maybe_applied: false}, sent: {writes: 0}}
    - {op: counter_add, bucket: "", key: k, amount: 1, error: {code: INVALID_ARGUMENT}, sent: {writes: 0}}
    - {op: get, bucket: "", key: k, error: {code: INVALID_ARGUMENT}}
    - {op: keys, bucket: "", error: {code: INVALID_ARGUMENT}}
    - {op: get, bucket: default, key: k, ok: null}

- name: update_keeps_what_another_client_writes_meanwhile
  modes: [leaderless]
  steps:
    - {op: update, key: k, value: a, ok: [null]}
    - {do: meanwhile, key: k, value: b}
    - {op: update, key: k, value: c, ok: [a]}
    - {op: get, key: k, error: {code: SIBLINGS, values: [b, c]}}
    - {op: update, key: k, value: null, merge: true, ok: [b+c]}
    - {op: get, key: k, ok: null}

- name: update_begins_again_after_a_conflict
  modes: [leader]
  steps:
    - {do: meanwhile, key: k, value: a}
    - {op: update, key: k, value: b, ok: [null, a]}
    - {do: meanwhile, key: k, value: c}
    - {op: update, key: k, value: d, ok: [b, c]}
    - {do: meanwhile, key: k, value: e}
    - {op: update, key: k, value: null, ok: [d, e]}
    - {op: get, key: k, mode: linearizable, ok: null}
    # A conflict after an unknown outcome may be with the client's own write, so the change is not made again.
    - {do: spoil, writes: [lose, CONFLICT]}
    - {op: update, key: k, value: f, error: {code: CONFLICT, maybe_applied: true}, sent: {writes: 2}}

- name: a_time_to_live_is_kept_and_never_endless_by_accident
  cluster: {flags: [--default-ttl, 10h]}
  steps:
    - {op: put, key: k, value: a, ttl_ms: 0, error: {code: INVALID_ARGUMENT}, sent: {writes: 0}}
    - {op: put, key: k, value: a, ttl_ms: 3600000}
    - {do: expires, key: k, in_hours: 1}
    - {op: update, key: k, value: b, ok: [a]}
    - {do: expires, key: k, in_hours: 1}
    - {op: update, key: k, value: b, ttl_ms: 7200000}
    - {do: expires, key: k, in_hours: 2}
    - {op: put, key: k, value: c, ttl_ms: forever}
    - {op: update, key: k, value: d, ok: [c]}
    - {op: siblings, key: k, mode: monotonic, ok: {values: [d], expires_at_ms: [0]}}
    - {op: update, key: new, value: a}
    - {do: expires, key: new, in_hours: 10}
    - {op: put, key: brief, value: a, ttl_ms: 1}
    - {op: get, key: brief, mode: monotonic, ok: null, soon: true}

- name: update_keeps_the_latest_expiry_of_the_siblings
  modes: [leaderless]
  steps:
    - {do: sibling, key: k, value: a, hours: 1}
    - {do: sibling, key: k, value: b, hours: 3}
    - {op: update, key: k, value: c, merge: true}
    - {do: expires, key: k, in_hours: 3}
    - {do: sibling, key: k, value: d}
    - {op: update, key: k, value: e, merge: true}
    - {op: siblings, key: k, ok: {values: [e], expires_at_ms: [0]}}

- name: maps_counters_and_sets
  steps:
    - {op: map_add, key: m, name: apples, amount: 2, ok: 2}
    - {op: map_add, key: m, name: apples, amount: -5, ok: -3}
    - {op: map_put, key: m, name: note, value: ring}
    - {op: map_change, key: m, put: {door: red}, add: {pears: 4}, remove: [note], ok: {pears: 4}, sent: {writes: 1}}
    - {op: map_remove, key: m, names: [apples, plums]}
    - {op: map_get, key: m, mode: monotonic, ok: {fields: {door: red}, counts: {pears: 4}}}
    - {op: map_clear, key: m}
    - {op: map_get, key: m, mode: monotonic, ok: {fields: {}, counts: {}}}
    - {op: counter_get, key: c, ok: 0}
    - {op: counter_add, key: c, amount: 7, ok: 7}
    - {op: counter_get, key: c, mode: monotonic, ok: 7}
    - {op: map_get, key: c, mode: monotonic, ok: {fields: {}, counts: {"": 7}}}
    # A value and a map of the same key are separate.
    - {op: put, key: c, value: a}
    - {op: delete, key: c}
    - {op: counter_get, key: c, mode: monotonic, ok: 7}
    - {op: map_clear, key: c}
    - {op: counter_get, key: c, mode: monotonic, ok: 0}
    - {op: set_add, key: s, names: [p, q, r]}
    - {op: set_remove, key: s, names: [q]}
    - {op: set_get, key: s, mode: monotonic, ok: [p, r]}

- name: many_keys_in_one_call_and_listings_over_pages
  steps:
    - op: put_many
      pairs: [[a1, p], [a2, q], [a3, r], [a4, s], [a5, t], [b1, u], [b2, v]]
      ok: [{ok: null}, {ok: null}, {ok: null}, {ok: null}, {ok: null}, {ok: null}, {ok: null}]
      sent: {writes: 7, in_session: true}
    - {op: put_many, pairs: [[b2, w]], ok: [{ok: null}]}
    - {op: get_many, keys: [b2, none, a1], mode: monotonic, ok: [{ok: w}, {ok: null}, {ok: p}], sent: {in_session: true}}
    - {op: get_many, keys: [], ok: []}
    - {op: map_add, key: a-map, name: apples, amount: 1}
    - {op: keys, ok: [a1, a2, a3, a4, a5, b1, b2]}
    - {op: keys, prefix: b, ok: [b1, b2]}
    - {op: items, prefix: a, ok: {a1: p, a2: q, a3: r, a4: s, a5: t}}
    - {op: keys, bucket: empty, ok: []}

- name: each_of_many_keys_has_its_own_result
  modes: [leaderless]
  steps:
    - {do: sibling, key: k, value: a}
    - {do: sibling, key: k, value: b}
    - {op: get_many, keys: [k, none], ok: [{error: {code: SIBLINGS, values: [a, b]}}, {ok: null}]}
    - {op: put_many, pairs: [["", a], [l, b]], ok: [{error: {code: INVALID_ARGUMENT}}, {ok: null}]}

- name: a_lost_reply_is_retried_and_nothing_happens_twice
  steps:
    - {do: spoil, writes: [lose]}
    - {op: counter_add, key: c, amount: 5, sent: {writes: 2, retries: 1}}
    - {do: spoil, writes: [lose, lose, lose]}
    - {op: counter_add, key: c, amount: 1, sent: {writes: 4, retries: 3, nodes: 2}}
    - {op: counter_get, key: c, mode: monotonic, ok: 6}
    - {do: spoil, writes: [lose]}
    - {op: create, key: k, value: a, sent: {writes: 2, retries: 1}}
    - {do: spoil, writes: [lose]}
    - {op: update, key: k, value: b, ok: [a], sent: {writes: 2, retries: 1}}
    - {do: spoil, writes: [lose]}
    - {op: put_many, pairs: [[k, c]], ok: [{ok: null}], sent: {writes: 2, retries: 1}}
    - {op: siblings, key: k, mode: monotonic, ok: {values: [c], expires_at_ms: [0]}}
    - {do: spoil, writes: [lose]}
    - {op: delete, key: k, sent: {writes: 2, retries: 1}}
    - {op: get, key: k, mode: monotonic, ok: null}

- name: errors_speak_for_all_attempts
  modes: [leaderless]
  steps:
    - {do: spoil, writes: [OVERLOADED, NOT_READY, SHUTTING_DOWN]}
    - {op: put, key: k, value: a, sent: {writes: 4, retries: 0, nodes: 2}}
    - {do: spoil, writes: [TOO_MANY_SIBLINGS]}
    - {op: put, key: k, value: b, error: {code: TOO_MANY_SIBLINGS, maybe_applied: false}, sent: {writes: 1}}
    - {do: spoil, writes: [lose, PERMISSION_DENIED]}
    - {op: put, key: k, value: c, error: {code: PERMISSION_DENIED, maybe_applied: true}, sent: {writes: 2}}
    - {do: spoil, writes: [DISK_FULL], then: hold}
    - {op: put, key: k, value: d, timeout_ms: 3000, error: {code: DISK_FULL, maybe_applied: true}}
    - {do: spoil, then: hold}
    - {op: put, key: k, value: e, timeout_ms: 300, error: {code: NO_ANSWER, maybe_applied: true}}

- name: a_silent_node_leaves_time_for_another
  modes: [leaderless]
  steps:
    - {do: spoil, writes: [hold]}
    - {op: put, key: k, value: a, timeout_ms: 6000, sent: {retries: 1, nodes: 2}}

- name: a_killed_node_fails_no_request
  steps:
    - {do: routed}
    - {do: kill, key: k}
    - {op: put, key: k, value: a}
    - {op: get_many, keys: [k], mode: monotonic, ok: [{ok: a}]}
    - {op: keys, prefix: k, ok: [k]}
    - {do: restart}
    - {do: routed}

- name: a_node_that_is_cut_off_fails_no_request
  steps:
    - {do: routed}
    - {do: cut, key: k}
    - {op: put, key: k, value: a, timeout_ms: 12000}
    - {op: get, key: k, mode: monotonic, ok: a}

- name: the_first_call_of_a_client_leaves_a_given_node_that_is_cut_off
  modes: [leaderless]
  connect: {given: 1}
  steps:
    - {do: cut}
    - {do: connect}
    - {op: counter_add, key: k, amount: 1, timeout_ms: 12000, ok: 1}

- name: the_first_call_of_a_client_leaves_time_for_nodes_that_it_does_not_know_yet
  modes: [leaderless]
  connect: {given: 1}
  steps:
    - {do: spoil, writes: [hold]}
    - {do: connect}
    - {op: put, key: k, value: a, timeout_ms: 8000}

- name: a_cluster_that_is_down_is_no_error_until_a_call
  modes: [leaderless]
  cluster: {nodes: 1}
  steps:
    - {do: kill, key: k}
    - {do: connect}
    - {op: get, key: k, timeout_ms: 300, error: {code: NO_ANSWER, maybe_applied: false}}
    - {do: restart}
    - {op: put, key: k, value: a}

- name: large_replies_are_taken
  modes: [leaderless]
  cluster: {nodes: 1}
  steps:
    - {do: large, key: k, siblings: 6, bytes: 1000000}

- name: trace_contexts_are_passed_on
  modes: [leaderless]
  cluster: {nodes: 1}
  steps:
    - {op: put, key: k, value: a, traceparent: &span 00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01}
    - {op: update, key: k, value: b, traceparent: *span}
    - {op: map_add, key: m, name: apples, amount: 1, traceparent: *span}
    - {op: get_many, keys: [k], traceparent: *span}
    - {op: keys, traceparent: *span}
    - {op: get, key: k, ok: b}

- name: the_token_and_the_ca_change_under_a_running_client
  modes: [leaderless]
  cluster: {closed: true, nodes: 1}
  connect: {given: 0}
  steps:
    - {op: put, key: k, value: a}
    - {op: get_many, keys: [k], ok: [{ok: a}]}
    - {op: put, bucket: forbidden, key: k, value: a, error: {code: PERMISSION_DENIED, maybe_applied: false}}
    - {do: rotate}
    - {op: get, key: k, ok: a, soon: true}
    - {op: get_many, keys: [k], ok: [{ok: a}], soon: true}

- name: requests_go_to_an_owner_or_to_the_leader
  cluster: {nodes: 5}
  connect: {given: 1}
  steps:
    - {do: routed}

- name: requests_prefer_the_own_zone
  cluster: {zones: [east, west, north]}
  connect: {given: 1, zone: west}
  steps:
    - {do: routed, zone: west}

- name: the_environment_names_the_zone
  modes: [leaderless]
  cluster: {zones: [east, west, north]}
  connect: {given: 1, environment: {DRIFTKV_ZONE: east}}
  steps:
    - {do: routed, zone: east}

- name: routing_can_be_turned_off
  modes: [leaderless]
  connect: {given: 1, routing: false}
  steps:
    - {do: unrouted}

- name: own_addresses_that_never_answer_cost_no_request
  cluster: {own_addresses: silent}
  connect: {given: 1}
  steps:
    - {do: unrouted, probed: true}

- name: own_addresses_of_another_cluster_get_no_request
  modes: [leaderless]
  cluster: {own_addresses: foreign}
  connect: {given: 1}
  steps:
    - {do: unrouted, probed: true}

- name: own_addresses_of_another_node_get_no_request
  modes: [leaderless]
  cluster: {own_addresses: swapped}
  connect: {given: 1}
  steps:
    - {do: unrouted, probed: true}

- name: nodes_without_a_ring_are_used_as_given
  modes: [leaderless]
  cluster: {without_ring: true}
  connect: {given: 1}
  steps:
    - {do: unrouted}
