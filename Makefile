# Every command of the project; `make` lists them.
.DEFAULT_GOAL := help
.PHONY: help demo up check fix test test-all test-clients test-dashboard pictures test-long sim planted bench race package e2e e2e-kind

help: ## this list
	@grep -E '^[a-z0-9-]+:.*##' $(MAKEFILE_LIST) | sed -E 's/:.*## /\t/' | expand -t 17

demo: ## builds, then tells the whole story on five nodes: write, cut, heal, resolve, kill, recover
	cargo build --locked --profile demo --no-default-features -p driftkv -p driftkv-node --bins
	@echo 'This driftkv has no dashboard and no laboratory; `make up` builds one that has them.'
	@"$${CARGO_TARGET_DIR:-target}/demo/driftkv" demo

up: ## builds with the dashboard and the laboratory, then runs FILE (default: examples/local.yaml) as processes until Ctrl-C, and prints the address of the dashboard
	cargo build --locked --no-default-features --features driftkv/lab -p driftkv -p driftkv-node --bins
	@exec "$${CARGO_TARGET_DIR:-target}/debug/driftkv" up -f $(or $(FILE),examples/local.yaml)

check: ## format, clippy, docs, scripts, workflows, dependencies and links, with warnings denied; changes nothing
	cargo fmt --all --check
	.ci/lint
	cargo clippy --workspace --all-targets --features e2e --locked -- -D warnings
	cargo clippy -p driftkv-sim --bins --features planted --locked -- -D warnings
	cargo clippy -p driftkv --no-default-features --locked -- -D warnings
# The examples bring the features with which clippy has checked the dependencies, so those are not checked twice.
	RUSTDOCFLAGS="-D warnings" cargo doc --workspace --no-deps --locked --lib --examples --bin '*driftkv' --bin sim --bin bench

fix: ## write all generated files anew, apply what clippy can, format
	DRIFTKV_WRITE=1 cargo test -p driftkv-proto --test generated
	cargo clippy --workspace --all-targets --fix --allow-dirty --allow-staged
	cargo fmt --all
	if command -v micromamba >/dev/null; then tests/dashboard/check --fix; fi
	DRIFTKV_WRITE=1 cargo test --locked --workspace --test generated
	DRIFTKV_WRITE=1 cargo test --locked -p driftkv-dashboard --lib declarations

test: ## the quick tests, which need only Rust and a C compiler; with P=store, commands, kubernetes or lab all tests of one product; with T=storm those of one suite and what they print
	@tests/run '$(or $(T),$(if $(P),,--quick))'

test-all: ## the Rust tests of all crates, also on real processes, with their full numbers of cases; uses cargo-nextest if it is installed
	@tests/run '$(T)'

TIERS := tier-gate tier-simulation tier-clients tier-kubernetes tier-operator tier-operations
.PHONY: $(TIERS)
tier-gate: ## what every change must pass; each tier installs what it needs (root, micromamba, Go), and PARTS=names chooses parts
tier-simulation: ## all unit tests with their full numbers of cases, thousands of simulated clusters, and the planted bugs
tier-clients: ## the clients, real software on the Redis API, the manual's examples, the dashboard, and installing
tier-kubernetes: ## all scenarios on Kubernetes, new credentials under load, and regions in two clusters
tier-operator: ## a fault at each call of the operator to a real API server
tier-operations: ## real file systems, stalled disks, overload, and upgrades and snapshots on Kubernetes
$(TIERS):
	@.ci/run $(@:tier-%=%) $(PARTS)

test-clients: ## the clients in Python and Go, the HTTP API, the manual's examples and installing; installs its tools (python3, Go, micromamba); ONLY=parts chooses
	@tests/clients/run $(ONLY)

test-dashboard: ## the dashboard in a browser, on real nodes; installs its tools (Chromium, micromamba); ONLY=parts chooses
	@tests/dashboard/run $(ONLY)

pictures: ## photographs the dashboard in light and dark, in target/pictures; ONLY='healthy cut hints growing leader fifty silent regions apart' chooses
	@tests/dashboard/run --pictures $(ONLY)

sim: ## the simulator: SEEDS=20000 [FIRST=N], or SEED=7 TRACE=1; MODE=leader runs clusters with a leader, MODE=members those whose members change, MODE=reaping those that remove deleted keys, MODE=copies those whose disks are copied, MODE=maps those with maps, MODE=redis those with Redis keys, MODE=regions several that share a bucket, MODE=sickness one with a node that stays sick, MODE=room those that evict or reclaim; DAMAGE=1 adds damaged records, WATCHES=1 clients that watch, LARGE=1 large keys; SCENE=NAME plays a script
	cargo run --locked --profile sim -p driftkv-sim --bin sim

planted: ## plants bugs one by one and shows what catches each
	cargo run --locked -p driftkv-sim --features planted --bin planted

bench: ## three durable nodes under load beside a calibration of this machine: BENCH_SECONDS=10 of each loop; ONLY=leader, http, clients, maps, large, closed, watch, regions, move or reap measures one thing
	cargo build --release --locked -p driftkv-node -p driftkv-bench --bin driftkv-node --bin bench
	@"$${CARGO_TARGET_DIR:-target}/release/bench"

race: ## this build, the last release, etcd and Valkey in turn: RACE_ROUNDS=7 of RACE_SECONDS=2; ONLY=calls or redis runs one half, and ONLY=latencies adds Cassandra; ONLY=grow, nodes, export, start, overwrite or cold measures driftkv alone
	cargo build --release --locked -p driftkv-node -p driftkv-bench --features driftkv-bench/race --bin driftkv-node --bin race
	@DRIFTKV_RELEASED=$$([ -n "$$RACE_EARLIER" ] || tests/released/build --release) && export DRIFTKV_RELEASED && "$${CARGO_TARGET_DIR:-target}/release/race"

.PHONY: test-long-upgrades test-long-seeds test-long-caches test-long-rest
test-long: test-long-upgrades test-long-rest test-long-seeds test-long-caches ## for hours, much more of what chance decides: seeds, storms, crashes of the log, mutated input, histories, pairs and faults of the operator; also the upgrades from release 0.3.0

test-long-upgrades:
	tests/run rolling_0_3_0
	tests/e2e/run --released 0.3.0

test-long-caches:
	CACHE_TENTH_SECONDS=60 NEXTEST_PROFILE=long tests/run caches

test-long-seeds:
	SEEDS=20000 cargo run --locked --profile sim -p driftkv-sim --bin sim
	for mode in leaderless leader; do SEEDS=10000 DAMAGE=1 MODE=$$mode cargo run --locked --profile sim -p driftkv-sim --bin sim || exit 1; done
	for mode in leaderless leader members reaping maps; do SEEDS=4000 WATCHES=1 MODE=$$mode cargo run --locked --profile sim -p driftkv-sim --bin sim || exit 1; done
	SEEDS=10000 MODE=sickness cargo run --locked --profile sim -p driftkv-sim --bin sim
	SEEDS=20000 MODE=room cargo run --locked --profile sim -p driftkv-sim --bin sim
	for mode in maps redis regions room; do SEEDS=12500 LARGE=1 DAMAGE=1 MODE=$$mode cargo run --locked --profile sim -p driftkv-sim --bin sim || exit 1; done
	for mode in maps redis regions; do SEEDS=100000 MODE=$$mode cargo run --locked --profile sim -p driftkv-sim --bin sim || exit 1; done

# The tiers always try the same cases, so this is where new ones are drawn.
test-long-rest: export PROPTEST_RNG_SEED := $(or $(PROPTEST_RNG_SEED),$(shell date +%s))
test-long-rest: export SEED = $(PROPTEST_RNG_SEED)
test-long-rest:
	@echo "PROPTEST_RNG_SEED=$$PROPTEST_RNG_SEED repeats the cases of this run."
	REDIS_SEQUENCES=10000 tests/clients/run sequences
	tests/run --units
	tests/run damage
	tests/run file_systems
	STORM_SECONDS=600 NEXTEST_PROFILE=long tests/run storm
	cargo build --release --locked -p driftkv-node --bin driftkv-node
	STORM_SECONDS=300 MAP_ROLLOUTS=50 COUNTER_NODE="$$(cd "$${CARGO_TARGET_DIR:-target}" && pwd)/release/driftkv-node" NEXTEST_PROFILE=long tests/run regions
	MAP_ROLLOUTS=50 COUNTER_SECONDS=60 COUNTER_INCREMENTS=1000000 COUNTER_CRASHES=50 COUNTER_NODE="$$(cd "$${CARGO_TARGET_DIR:-target}" && pwd)/release/driftkv-node" NEXTEST_PROFILE=long tests/run maps
	DAMAGE_TRIALS=500 cargo test --locked -p driftkv-node --lib store::old -- --nocapture
	CRASH_POINTS=1000000 DAMAGE_TRIALS=2000 cargo test --release --locked -p driftkv-log -- --nocapture
	PROPTEST_CASES=20000 NEXTEST_PROFILE=long tests/run decoders
	JUDGE_HISTORIES=100000 cargo test --locked -p driftkv-judge judges
	JUDGED_RUNS=20 NEXTEST_PROFILE=long tests/run judged
	PAIRS=all NEXTEST_PROFILE=long tests/run pairs
	CALLS=all cargo test --locked --workspace --features e2e --test control_plane

.PHONY: book
book: ## the manual as a book with navigation and search, in target/book (needs mdbook)
	mdbook build --dest-dir "$${CARGO_TARGET_DIR:-target}/book"

package: ## an archive with programs, completions, manual pages and licence, the packaged chart, and the packages of the clients, in target/package
	packaging/package
	packaging/clients

e2e: ## the operator and its clusters on a real Kubernetes: that of KUBECONFIG, else one of its own (Linux, root, micromamba, Go); ONLY=words chooses
	tests/e2e/run $(ONLY)

e2e-kind: ## the same on a kind cluster (docker, kind, kubectl, helm)
	tests/e2e/run --kind $(ONLY)

# Tools, kind, the image and releases.
.PHONY: tools advisories kind kind-down image release-check release-image release-files release-publish

tools: ## installs the programs that check and test can use, and prints their folder for the PATH (micromamba)
	@.ci/tools

advisories: ## looks for known vulnerabilities and yanked versions among the dependencies (cargo-deny, the internet)
	cargo deny --locked check advisories

kind: ## a kind cluster with the operator and a KVCluster; repeat it to bring changes there (docker, kind, kubectl, helm)
	@exec packaging/kind/up

kind-down: ## deletes that cluster with its data
	@exec packaging/kind/down

image: ## builds the image driftkv:VERSION for this machine; IMAGE=REPOSITORY gives it another name (docker)
	packaging/image/build "$${IMAGE:-driftkv}"

# The steps of .github/workflows/release.yaml. packaging/release explains them.
release-check:
	packaging/release check "$$TAG"

release-image:
	packaging/image/build "$${IMAGE:?}" --push

release-files:
	packaging/release files "$$URL" "$$IMAGE"

release-publish:
	packaging/release publish "$$TAG"
