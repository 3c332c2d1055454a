# The README uses only `make run` and `make test`. The other targets are their parts, and tools for developers.

.PHONY: help setup build package run test check unit process contract console simulator simulate released soak bench deny clean-demo

DEMO_DIR ?= demo-data

help: ## Show this help
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "  make %-10s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

setup: ## Install what a build and the tests need; compile RocksDB once for this machine
	@scripts/setup

build: setup ## Build the release version of the program
	cargo build --release --locked -p bursar

PACKAGE_DIR = $${CARGO_TARGET_DIR:-target}/package

package: build ## Build the Debian package in target/package
	rm -f $(PACKAGE_DIR)/bursar_*.deb
	scripts/package $${CARGO_TARGET_DIR:-target}/release/bursar $(PACKAGE_DIR)

# A development build takes a third of the time of a release build, and the tests use many of its parts. Incremental
# compilation would slow down the first build.
run: setup ## Start the demo: three authority nodes and two storage servers on this machine; Ctrl-C stops it
	CARGO_INCREMENTAL=0 cargo build --locked -p bursar
	target/debug/bursar demo --dir $(DEMO_DIR)

clean-demo: ## Delete the demo's data; fails while the demo runs
	@scripts/clean-demo $(DEMO_DIR)

# The tests often wait, so the simulator is built meanwhile, with the lowest priority.
test: ## Run all checks and tests (check, unit, process, contract, console, simulate)
	@scripts/test check unit,process,contract,console+simulator simulate

check: setup ## Check formatting and lints
	cargo fmt --all --check
	cargo clippy --locked --workspace --all-targets -- -D warnings

unit: setup ## Test the crates, with storage and consensus on both engines
	scripts/test-programs crates

process: setup ## Test the program with real processes
	scripts/setup contract >/dev/null
	scripts/test-programs processes

contract: setup ## Validate the OpenAPI document, and test nodes against it with a generated client and generated requests
	scripts/contract

console: setup ## Test the web console in Chromium
	scripts/console-tests

SEEDS ?= 0..200
ARCHIVE_SEEDS ?= 0..10
JOBS ?= 2
# The time limit of the sweep in seconds, and the number of seeds that run even if it is exceeded.
SWEEP ?= --budget 150 --at-least 20

SIMULATE = $${CARGO_TARGET_DIR:-target}/simulation/bursar-simulate
SIMULATOR_TESTS = $(patsubst simulations/tests/%.rs,--test %,$(wildcard simulations/tests/*.rs)) --test composition

# All in one command: the selected packages decide the features, and other features would mean a second build. The unit
# tests of bursar-raft include those of its feature `simulation`.
TEST_SIMULATOR = cargo test --profile simulation --locked -p bursar-simulations -p bursar-raft --lib $(SIMULATOR_TESTS)

simulator: setup ## Build the simulator and its tests
	nice -n 19 $(TEST_SIMULATOR) --no-run

simulate: setup ## Test the simulator, then simulate one fleet per seed (SEEDS=0..200, JOBS=2), and five of them twice
	$(TEST_SIMULATOR)
	$(SIMULATE) sweep --seeds $(SEEDS) --jobs $(JOBS) --all $(SWEEP)
	$(SIMULATE) sweep --archives --seeds $(ARCHIVE_SEEDS) --jobs $(JOBS) --all
	$(SIMULATE) check-determinism --seeds 0..5 --jobs $(JOBS)

released: setup ## Build the first release, and upgrade a running fleet of it to this version
	scripts/test-released

SOAK_TESTS ?= soak:: large_state:: many_servers::goals archive_balance:: archive_kills::

soak: build ## Measure 30 minutes of load, a restart with a million records, large fleets and moves of archives (SOAK_* set the tests and sizes)
	ulimit -n "$$(ulimit -Hn)" && SOAK_PROGRAM=$${CARGO_TARGET_DIR:-target}/release/bursar \
	    cargo test --locked -p bursar --test processes -- --ignored --nocapture --test-threads 1 $(SOAK_TESTS)

bench: setup ## Benchmark the program against etcd and ZooKeeper, and update docs/benchmarks.md
	scripts/bench

deny: ## Check licences, sources and duplicates of the dependencies (needs cargo-deny)
	cargo deny --locked check licenses bans sources
