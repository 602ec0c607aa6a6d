# The behaviour that all clients share. tests/clients/tests/clients runs each scenario through each driver (README.md).
#
# A scenario gets a new cluster in each of its `modes` (default: leaderless and leader), and a client that is given the
# address of every node. A tap stands before each node of an unsecured cluster. It records the calls, can spoil them,
# and makes the pages of listings three keys long. Like many proxies, it allows 100 streams on a connection.
#
#   cluster   nodes (3), zones, flags, closed, without_ring, and own_addresses: taps (default), silent, foreign or swapped
#             relay: a network that can be slow or silent leads to each tap. Clients dial an `address`, or a `name`
#             with two addresses, of which the first that they try is silent.
#   connect   more fields for `connect`; `given` is the number of addresses, and `environment` is that of the driver
#
# A step with `op` is a call of the driver. It must succeed, unless it has `error`. Its bucket is `b`, and
# `watch_next` waits for up to 20 s.
#   ok        the result; lists of keys, members and siblings are sorted first, and an expiry in a map is `in 2 h`
#   error     fields of the error; its message in lower case must contain `message`
#   sent      what the taps saw of the call: writes, retries, nodes (at least), in_session, fields of the last request
#   soon      repeats the call until it is as expected
# The taps also check every call. Its attempts keep their request id, and say `is_retry` after an unknown outcome.
#
# A step with `do` acts on the cluster or checks it. tests/clients/tests/clients/scenario.rs explains each.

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
  cluster: {flags: [--siblings-max, "10"]}
  steps:
    - {do: sibling, key: k, value: a}
    - {do: sibling, key: k, value: b}
    - {op: get, key: k, error: {code: SIBLINGS, values: [a, b], message: merge}}
    - {op: get, key: k, error: {code: SIBLINGS, message: lastwritewins}}
    - {op: get_many, keys: [k], ok: [{error: {code: SIBLINGS, message: lastwritewins}}]}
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
    # A put replaces all values, so the limit on siblings never refuses it.
    - {do: crowd, key: busy, puts: 100}
    - {op: put, key: busy, value: last, r: 3}
    - {op: get, key: busy, ok: last}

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
    - {op: set_clear, key: s}
    - {op: set_get, key: s, mode: monotonic, ok: []}
    # A counter keeps the expiry with which it began.
    - {op: counter_add_expiry, key: rate, amount: 1, ttl_ms: 7200000, ok: {count: 1, expires_at_ms: in 2 h}}
    - op: counter_add_expiry
      key: rate
      amount: 2
      ttl_ms: 18000000
      ok: {count: 3, expires_at_ms: in 2 h}
      sent: {writes: 1}
    - {op: counter_clear, key: rate}
    - {op: counter_get, key: rate, mode: monotonic, ok: 0}
    - {op: counter_add_expiry, key: endless, amount: 1, ok: {count: 1, expires_at_ms: 0}}
    # One name can have a field and a counter, each with its own expiry.
    - {op: map_put, key: timed, name: both, value: a, ttl_ms: 3600000}
    - {op: map_add, key: timed, name: both, amount: 1, ttl_ms: 10800000}
    - {op: map_put, key: timed, name: endless, value: b}
    - {op: map_expiries, key: timed, mode: monotonic, ok: {fields: {both: in 1 h, endless: 0}, counts: {both: in 3 h}}}

- name: ranges_of_names_come_in_order_and_in_pages
  steps:
    - {op: map_change, key: m, put: {"": e, a1: p, a2: q, b: r, é: s}, ok: {}}
    - {op: map_add, key: m, name: a2, amount: 7, ok: 7}
    # The field and the counter of a name count once, and stay together.
    - {op: map_page, key: m, mode: monotonic, from: a, limit: 2, ok: {items: [[a1, p], [a2, q], [a2, 7]], next_page_token: b}}
    - {op: map_page, key: m, mode: monotonic, from: a, limit: 2, page_token: b, ok: {items: [[b, r], [é, s]], next_page_token: null}}
    - {op: map_page, key: m, mode: monotonic, from: a1, to: a2, ok: {items: [[a1, p]], next_page_token: null}}
    - {op: map_page, key: m, mode: monotonic, from: b, to: a, ok: {items: [], next_page_token: null}}
    - op: map_pages
      key: m
      mode: monotonic
      reverse: true
      limit: 2
      ok: [[[é, s], [b, r]], [[a2, q], [a2, 7], [a1, p]], [["", e]]]
    - {op: map_pages, key: m, mode: monotonic, prefix: a, limit: 1, ok: [[[a1, p]], [[a2, q], [a2, 7]]]}
    - {op: map_pages, key: none, limit: 1, ok: [[]]}
    - {op: set_add, key: s, names: [a1, a2, a3, b]}
    - {op: set_page, key: s, mode: monotonic, prefix: a, reverse: true, limit: 2, ok: {items: [a3, a2], next_page_token: a2}}
    - {op: set_page, key: s, mode: monotonic, prefix: a, reverse: true, page_token: a2, ok: {items: [a1], next_page_token: null}}
    - {op: set_pages, key: s, mode: monotonic, prefix: a, from: a2, to: z, limit: 1, ok: [[a2], [a3]]}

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
    - {op: counter_add, key: b1, amount: 1}
    - {op: set_add, key: c-set, names: [p]}
    - {op: put, bucket: other, key: b1, value: kept}
    - {op: maps, ok: [a-map, b1, c-set]}
    - {op: maps, prefix: b, ok: [b1]}
    - op: delete_many
      keys: [a1, none, a2]
      ok: [{ok: null}, {ok: null}, {ok: null}]
      sent: {writes: 3, in_session: true}
    - {op: delete_many, keys: [], ok: []}
    # The key b1 has a value and a map, which count as two.
    - {op: bucket_clear, prefix: b, ok: 3}
    - {op: keys, ok: [a3, a4, a5]}
    - {op: maps, ok: [a-map, c-set]}
    - {op: bucket_clear, ok: 5}
    - {op: bucket_clear, ok: 0}
    - {op: set_get, key: c-set, mode: monotonic, ok: []}
    - {op: items, bucket: other, ok: {b1: kept}}

- name: each_of_many_keys_has_its_own_result
  modes: [leaderless]
  steps:
    - {do: sibling, key: k, value: a}
    - {do: sibling, key: k, value: b}
    - {op: get_many, keys: [k, none], ok: [{error: {code: SIBLINGS, values: [a, b]}}, {ok: null}]}
    - {op: put_many, pairs: [["", a], [l, b]], ok: [{error: {code: INVALID_ARGUMENT}}, {ok: null}]}
    - {op: delete_many, keys: [k, ""], ok: [{ok: null}, {error: {code: INVALID_ARGUMENT}}]}
    - {op: get_many, keys: [k, l], ok: [{ok: null}, {ok: b}]}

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
    - {do: spoil, writes: [lose]}
    - {op: delete_many, keys: [k], ok: [{ok: null}], sent: {writes: 2, retries: 1}}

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

- name: a_very_short_timeout_does_not_speak_against_a_node
  modes: [leaderless]
  connect: {routing: false}
  steps:
    - {do: haste, key: k}

- name: a_slow_connection_opens
  modes: [leaderless]
  cluster: {nodes: 1, relay: address}
  steps:
    - {do: network, connect_ms: 2500}
    - {do: connect}
    - {op: put, key: k, value: a}
    # No call lasts long enough now, so the attempt to connect must outlive the call that began it.
    - {do: connect, timeout_ms: 2000}
    - {op: get, key: k, ok: a, soon: true}

- name: behind_one_address_a_silent_connection_is_replaced_and_slow_batches_go_on
  modes: [leaderless]
  cluster: {nodes: 1, relay: address}
  connect: {routing: false}
  steps:
    # A slow node still answers other calls, so it keeps the whole timeout.
    - {do: spoil, writes: [delay]}
    - {op: put, key: k, value: a, timeout_ms: 6000, sent: {writes: 1, retries: 0}}
    - {do: silence}
    - {op: counter_add, key: c, amount: 1, timeout_ms: 5000, ok: 1, sent: {writes: 1, retries: 1}}
    - {op: get_many, keys: [k], ok: [{ok: a}]}
    - {do: silence}
    - {op: get_many, keys: [k], timeout_ms: 5000, ok: [{ok: a}]}
    # Each value takes 0.1 s, and each batch 5 s.
    - {do: network, bytes_per_second: 1000000}
    - {do: connect, timeout_ms: 2000}
    - {do: batches, keys: 50, bytes: 100000}
    # The value takes 2.7 s each way, which is more than a silent connection gets.
    - {do: network, bytes_per_second: 185000}
    - {do: transfer, bytes: 500000, timeout_ms: 5000}

- name: a_batch_to_several_nodes_goes_on_over_a_slow_link_that_they_share
  modes: [leaderless]
  cluster: {relay: address}
  steps:
    - {do: routed}
    # Each value takes 0.9 s. If all three left at once, no reply would come within half of the timeout.
    - {do: network, bytes_per_second: 1100000}
    - {do: spread, bytes: 1000000, timeout_ms: 5000}

- name: a_silent_address_of_a_name_leaves_time_for_the_next
  modes: [leaderless]
  cluster: {nodes: 1, relay: name}
  steps:
    - {op: put, key: k, value: a, timeout_ms: 6000}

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
    - {op: watch, id: w, key: k, kind: value, traceparent: *span}
    - {do: watching, calls: 1, traceparent: *span}

- name: the_token_and_the_ca_change_under_a_running_client
  modes: [leaderless]
  cluster: {closed: true, nodes: 1}
  connect: {given: 0}
  steps:
    - {op: put, key: k, value: a}
    - {op: get_many, keys: [k], ok: [{ok: a}]}
    - {op: put, bucket: forbidden, key: k, value: a, error: {code: PERMISSION_DENIED, maybe_applied: false}}
    - {op: ping, ok: null}
    - {op: watch, id: denied, bucket: forbidden, key: k, kind: value}
    - {op: watch_next, id: denied, error: {code: PERMISSION_DENIED}}
    - {op: watch, id: w, key: k, kind: value}
    - {op: watch_next, id: w, ok: {state: [a]}}
    - {do: rotate}
    - {op: get, key: k, ok: a, soon: true}
    - {op: get_many, keys: [k], ok: [{ok: a}], soon: true}
    - {op: put, key: k, value: b}
    - {op: watch_next, id: w, ok: {state: [b]}}
    # This time the node keeps running, so the call of the watch has a token that is no longer valid.
    - {do: revoke}
    - {op: ping, timeout_ms: 2000, error: {code: UNAUTHENTICATED}, soon: true}
    - {do: hand_out}
    - {op: put, key: k, value: c, soon: true}
    - {op: watch_next, id: w, ok: {state: [c]}}

- name: a_watch_shows_each_new_state_until_it_is_cancelled
  modes: [leaderless]
  cluster: {nodes: 1}
  steps:
    - {op: put, key: k, value: a}
    - {op: watch, id: value, key: k, kind: value}
    - {op: watch, id: map, key: k, kind: map}
    - {op: watch, id: counter, key: c, kind: counter}
    - {op: watch, id: set, key: s, kind: set}
    - {op: watch_next, id: value, ok: {state: [a]}}
    - {op: watch_next, id: map, ok: {state: {fields: {}, counts: {}}}}
    - {op: watch_next, id: counter, ok: {state: 0}}
    - {op: watch_next, id: set, ok: {state: []}}
    - {do: watching, calls: 4, timeout_ms: 20000}
    # The same value is no change.
    - {op: put, key: k, value: a}
    - {op: watch_next, id: value, wait_ms: 300, ok: null}
    - {op: put, key: k, value: b}
    - {op: watch_next, id: value, ok: {state: [b]}}
    - {do: sibling, key: k, value: c}
    - {op: watch_next, id: value, ok: {state: [b, c]}}
    - {op: delete, key: k}
    - {op: watch_next, id: value, ok: {state: []}}
    - {op: put, key: k, value: ""}
    - {op: watch_next, id: value, ok: {state: [""]}}
    # On a busy machine, the value may expire before it has shown.
    - {op: put, key: k, value: brief, ttl_ms: 700}
    - {op: watch_next, id: value, ok: {state: []}, soon: true}
    # The map of the same key has shown none of this.
    - {op: map_change, key: k, put: {door: red}, add: {pears: 4}}
    - {op: watch_next, id: map, ok: {state: {fields: {door: red}, counts: {pears: 4}}}}
    - {op: map_clear, key: k}
    - {op: watch_next, id: map, ok: {state: {fields: {}, counts: {}}}}
    - {op: counter_add, key: c, amount: 7}
    - {op: watch_next, id: counter, ok: {state: 7}}
    - {op: counter_clear, key: c}
    - {op: watch_next, id: counter, ok: {state: 0}}
    - {op: set_add, key: s, names: [p, q]}
    - {op: watch_next, id: set, ok: {state: [p, q]}}
    - {op: set_remove, key: s, names: [p]}
    - {op: watch_next, id: set, ok: {state: [q]}}
    - {op: watch_cancel, id: map}
    - {op: watch_cancel, id: counter}
    - {op: watch_cancel, id: set}
    - {do: watching, calls: 1}
    # The call that waits now returns d. The next four are spoiled, and the watch that begins anew may repeat d.
    - {do: spoil, watches: [OVERLOADED, UNAUTHENTICATED, BAD_CONTEXT, lose]}
    - {op: put, key: k, value: d}
    - {op: watch_next, id: value, ok: {state: [d]}}
    - {op: put, key: k, value: f}
    - {op: watch_next, id: value, ok: {state: [f]}, soon: true}
    - {do: watching, calls: 1}
    - {op: watch_cancel, id: value}
    - {do: watching, calls: 0}
    - {do: watches, keys: 120}

- name: a_watch_leaves_a_node_that_is_stopped_or_killed
  modes: [leaderless]
  steps:
    - {op: put, key: k, value: a, w: 3}
    - {op: watch, id: w, key: k, kind: value}
    - {op: watch_next, id: w, ok: {state: [a]}}
    - {do: stop}
    - {op: put, key: k, value: b}
    - {op: watch_next, id: w, ok: {state: [b]}}
    - {do: restart}
    - {do: kill}
    - {op: put, key: k, value: c}
    - {op: watch_next, id: w, ok: {state: [c]}}

- name: an_outage_fails_pings_and_new_watches_but_ends_no_old_one
  modes: [leaderless]
  cluster: {nodes: 1}
  steps:
    - {do: connect, timeout_ms: 2000}
    - {op: ping, timeout_ms: 20000, ok: null}
    - {op: watch, id: old, key: k, kind: value}
    - {op: watch_next, id: old, ok: {state: []}}
    - {do: kill}
    - {op: ping, timeout_ms: 300, error: {code: NO_ANSWER}}
    # The new watch uses up a timeout, so the outage lasts longer than one.
    - {op: watch, id: new, key: k, kind: value}
    - {op: watch_next, id: new, error: {code: NO_ANSWER}}
    - {do: restart}
    - {op: put, key: k, value: a, timeout_ms: 20000}
    - {op: watch_next, id: old, ok: {state: [a]}}
    - {op: ping, timeout_ms: 20000, ok: null}
    - {do: unready}
    - {op: ping, timeout_ms: 300, error: {maybe_applied: false}}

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
    # Such nodes answer a ping, but they cannot watch.
    - {op: ping, ok: null}
    - {do: connect, timeout_ms: 2000}
    - {op: watch, id: w, key: k, kind: value}
    - {op: watch_next, id: w, error: {message: upgrade}}
