# `make help` lists the targets. CONTRIBUTING.md says what each kind of test needs.

CARGO ?= cargo
# With LOCKED=--locked, the lints and tests fail on an outdated Cargo.lock instead of updating it.
LOCKED ?=
TARGET := $(or $(CARGO_TARGET_DIR),target)
SETUP = tests/kit/setup

# The allocator is built for pages of one size or smaller ones. Kernels for ARM have 4, 16 or 64 KiB.
ifeq ($(shell uname -m),aarch64)
export JEMALLOC_SYS_WITH_LG_PAGE ?= 16
endif

.PHONY: run demo build release image dist clean help check test doctests soak soak-round lint advisories packages current-ovn base-images test-runner \
	simulate catalogue chaos endurance upgrade-test package-test migration-test kubernetes-test arm64-test from-nothing-test \
	machine-test fuzz mutants bench faults world instructions

## Build and run

# With these flags, all crates have the features of `cargo test` and `make test`, which then do not compile them again.
AS_FOR_TESTS = --workspace --features ic-view/examples,ic-rows/testing,ic-client/examples

# Where the usual directories belong to another user, as with Debian's OVN packages, the program gets some of its own.
run: ## build the program and serve
	$(CARGO) build $(LOCKED) $(AS_FOR_TESTS) --bin ovn-ic-db
	@if [ -d /etc/ovn ] && ! [ -w /etc/ovn ]; then \
		state=$${XDG_STATE_HOME:-$$HOME/.local/state}/ovn-ic-db; \
		export OVN_DBDIR=$${OVN_DBDIR:-$$state/db} OVN_RUNDIR=$${OVN_RUNDIR:-$$state/run} OVN_LOGDIR=$${OVN_LOGDIR:-$$state/log}; \
	fi; \
	exec $(TARGET)/debug/ovn-ic-db

# The program says which package is missing.
demo: ## three zones whose pods ping each other, until Ctrl-C; as root (OVN=25.03, NODES=3)
	@[ "$$(id -u)" = 0 ] || { echo "make demo needs root, to create namespaces and network devices" >&2; exit 1; }
	$(CARGO) build $(AS_FOR_TESTS) --bin ovn-ic-db --bin demo
	@exec $(TARGET)/debug/demo

# With `--workspace` and a test, dependencies have the features of `make test`, and are not compiled again.
build: ## the debug build of the program, and the system tests that start it
	$(CARGO) build $(LOCKED) --workspace --bin ovn-ic-db --test system

release:
	$(CARGO) build $(LOCKED) --release -p ovn-ic-db

IMAGE ?= ovn-ic-db:latest

# On debian:trixie-slim, or on what BASE names; made from Debian's packages where there is no registry.
image: release ## the container images (IMAGE)
	docker/make-image.sh --both $(TARGET)/release/ovn-ic-db $(IMAGE)

dist: ## all files of a release, in dist/
	packaging/make-dist.sh

clean: ## remove the build, and the images that the tests have made
	$(CARGO) clean
	$(SETUP)/remove-images.sh

help: ## this list
	@awk -F ':.* [#][#] ' '/^## / { print "\n" substr($$0, 4) } /^[a-z]/ && NF == 2 { printf "  %-18s %s\n", $$1, $$2 }' Makefile

## Test

# A tool in PATH is used if it has this version, as checks change between versions. Otherwise the tool is built.
tool = $(if $(filter $(2),$(shell $(1) --version 2>/dev/null)),$(shell command -v $(1)),$(TARGET)/tools/$(1)@$(2)/bin/$(1))

# Finds dependencies that no source names. Version 0.10 needs a newer Rust.
MACHETE := $(call tool,cargo-machete,0.9.1)
# Checks dependencies by deny.toml.
DENY := $(call tool,cargo-deny,0.22.3)
# Runs tests side by side, each in its own process, and ends one that hangs. Its version does not affect the results.
NEXTEST := $(or $(shell command -v cargo-nextest),$(call tool,cargo-nextest,0.9.143))

# The tools share a build directory, so that their common dependencies are compiled once.
$(TARGET)/tools/%:
	CARGO_PROFILE_DEV_DEBUG=0 $(CARGO) install $(*D:/bin=) --locked --debug \
		--root $(@D:/bin=) --target-dir $(TARGET)/tools/build

test-runner: $(NEXTEST)

check: lint ## the lints and `cargo test`; needs no root and no OVN
	$(CARGO) test $(LOCKED)

test: ## `cargo test`, and real OVN, packets, containers and the package; installs what it can
	@CARGO="$(CARGO)" $(SETUP)/run-tests.sh $(NEXTEST) $(LOCKED)

doctests:
	$(CARGO) test $(LOCKED) --workspace --doc

# Runs the system tests whose names start with a match of $(1), including ignored ones.
system_tests = $(NEXTEST) nextest run $(LOCKED) --workspace --test system --profile soak --run-ignored all \
	--filterset 'test(/^$(1)/)$(2)'
WITH_RELEASE_BUILD = OVN_IC_DB_BIN="$(abspath $(TARGET))/release/ovn-ic-db"

SOAK_SECONDS ?= 14400
# The next seed, for the next soak.
SOAK_SEED ?= $(TARGET)/soak-seed

# Runs all of tests/soak and an hour of steady load, and then rounds with new seeds.
soak: kubernetes-test upgrade-test package-test migration-test arm64-test current-ovn release ## for hours: Kubernetes, upgrades, the catalogue, new seeds (SOAK_SECONDS)
	$(SETUP)/install-packages.sh docker-registry
	$(WITH_RELEASE_BUILD) $(call system_tests,soak::, - test(/^soak::(kubernetes|upgrade|package|archive|rollback|node_script|takeover|catalogue|chaos)::/))
	$(MAKE) endurance
	CATALOGUE_PAIRS=0 $(MAKE) catalogue
	$(MAKE) chaos
	$(MAKE) chaos CHAOS_OVN=26.03 CHAOS_SETUPS=10
	$(MAKE) chaos CHAOS_OVN=26.09 CHAOS_SETUPS=3
	MAKE="$(MAKE)" tests/soak/rounds.sh $(SOAK_SECONDS) $(SOAK_SEED)

# From the seed FROM on: a hundred schemas on both servers, simulated clusters, ten minutes of random faults in a cluster
# with writers and monitors, a large snapshot, pairs of the catalogue, and ten runs of the chaos test. The property tests
# and the kills of a single server come first.
soak-round: packages test-runner release
	PROPTEST_RNG_SEED=$(FROM) $(CARGO) test $(LOCKED)
	$(WITH_RELEASE_BUILD) PROPTEST_RNG_SEED=$(FROM) $(call system_tests,ovn::(crash|certificates::random|raft::file)::)
	$(WITH_RELEASE_BUILD) DIFFERENTIAL_SEED=$(FROM) DIFFERENTIAL_SCHEMAS=100 DIFFERENTIAL_STEPS=60000 \
		$(call system_tests,ovn::differential::) --no-capture
	$(MAKE) simulate SEEDS=100
	HOLD_SEED=$$(($(FROM) * 50)) HOLD_SEEDS=5000 $(CARGO) test $(LOCKED) --workspace --lib hold::simulation
	$(WITH_RELEASE_BUILD) CLUSTER_SEED=$(FROM) CLUSTER_SOAK_SECONDS=600 \
		$(call system_tests,\w+::cluster::random_faults::) --no-capture
	$(WITH_RELEASE_BUILD) CLUSTER_SNAPSHOT_MB=400 $(call system_tests,\w+::cluster::snapshot::) --no-capture
	CATALOGUE_ONLY=pairs CATALOGUE_SEED=$(FROM) $(MAKE) catalogue
	$(MAKE) chaos CHAOS_SEED=$(FROM) CHAOS_SETUPS=10

# Naming the examples gives the documentation the features of clippy's line, so that no dependency is compiled twice.
lint: $(MACHETE) $(DENY) ## format, unused dependencies, licences, clippy and rustdoc
	$(CARGO) fmt --all --check
	$(MACHETE) crates tests benches
	$(DENY) $(LOCKED) --workspace check --deny warnings licenses bans sources
	$(CARGO) clippy $(LOCKED) --workspace --all-targets -- -D warnings
	RUSTDOCFLAGS="-D warnings" $(CARGO) doc $(LOCKED) --workspace --no-deps --lib --bins --examples

# Not among the lints: it fetches RustSec's database, and its result changes without a commit.
advisories: $(DENY) ## known vulnerabilities and yanked versions of dependencies; needs the network
	$(DENY) $(LOCKED) --workspace check advisories

packages: ## install the programs that the system tests need
	$(SETUP)/install-packages.sh
	$(SETUP)/install-python.sh
	$(SETUP)/unpack-newer-ovsdb.sh

# Debian's unstable and experimental suites change over time, so `make test` does without them.
current-ovn: ## unpack OVN 26.03 and 26.09, for the slow tests
	$(SETUP)/unpack-current-ovn.sh

base-images: packages
	$(SETUP)/make-bases.sh

## Slow tests

SEEDS ?= 300
FROM ?= 0
MIX ?=
SEED ?=
TRACE ?= $(TARGET)/simulation.trace

simulate: ## whole clusters on simulated time (SEEDS, FROM, MIX; one SEED with its trace)
	$(CARGO) build --profile checked -p ovn-ic-db-quick-tests --features simulator
ifneq ($(SEED),)
	$(TARGET)/checked/simulate seed $(SEED) --mixture $(MIX) --trace $(TRACE)
else
	$(TARGET)/checked/simulate seeds --from $(FROM) --count $(SEEDS) $(if $(MIX),--mixture $(MIX))
endif

catalogue: packages current-ovn test-runner release ## mistakes and unusual set-ups with real packets, against doctor and trace
	$(WITH_RELEASE_BUILD) $(call system_tests,soak::catalogue::) --no-capture

chaos: packages current-ovn test-runner release ## random set-ups, faults and tasks under real zones (CHAOS_SEED, CHAOS_SETUPS, CHAOS_STEPS, CHAOS_OVN, CHAOS_JOBS)
	$(WITH_RELEASE_BUILD) $(call system_tests,soak::chaos::) --no-capture

ENDURANCE_SECONDS ?= 3600

endurance: packages release ## an hour of steady load, in which memory, descriptors and files must level off (ENDURANCE_SECONDS)
	$(CARGO) run --release -p ovn-ic-db-bench -- --endurance $(ENDURANCE_SECONDS)

# The commit or tag of the last release.
EARLIER_RELEASE ?= 3301060b
EARLIER ?= $(EARLIER_RELEASE)
EARLIER_SOURCE = $(TARGET)/earlier/$(EARLIER)/source
# Its program. Name one that is built already to save the build.
EARLIER_OVN_IC_DB ?= $(TARGET)/earlier/$(EARLIER)/ovn-ic-db
WITH_EARLIER = EARLIER_OVN_IC_DB="$$(realpath $(EARLIER_OVN_IC_DB))"

.PRECIOUS: $(TARGET)/earlier/%/source
$(TARGET)/earlier/%/source:
	mkdir -p $@.new
	git archive $* | tar --extract --directory $@.new
	mv $@.new $@

$(TARGET)/earlier/%/ovn-ic-db: | $(TARGET)/earlier/%/source
	$(CARGO) build --locked --manifest-path $(@D)/source/Cargo.toml -p ovn-ic-db --target-dir $(@D)/build
	mv $(@D)/build/debug/ovn-ic-db $@
	rm -rf $(@D)/build

upgrade-test: packages current-ovn test-runner build $(EARLIER_SOURCE) $(EARLIER_OVN_IC_DB) ## upgrade a cluster of the release EARLIER under writers, and go back
	$(WITH_EARLIER) EARLIER_NODE_SCRIPT="$(abspath $(EARLIER_SOURCE))/packaging/ovn-ic-db-node" \
		$(call system_tests,soak::upgrade::)

package-test: packages test-runner build $(EARLIER_SOURCE) $(EARLIER_OVN_IC_DB) ## the archive, and the Debian package: lintian, the upgrade from EARLIER, and back
	$(SETUP)/install-packages.sh lintian
	package=$$(VERSION=0.0.1 DPKG_DEB_COMPRESSOR_TYPE=none \
		$(EARLIER_SOURCE)/packaging/make-deb.sh "$(abspath $(EARLIER_OVN_IC_DB))" "$(abspath $(EARLIER_SOURCE))") && \
		archive=$$($(EARLIER_SOURCE)/packaging/make-archive.sh $(EARLIER_OVN_IC_DB) "$(abspath $(EARLIER_SOURCE))") && \
		EARLIER_PACKAGE="$$package" EARLIER_ARCHIVE="$$archive" $(call system_tests,soak::(package|archive)::)

migration-test: packages current-ovn test-runner build ## the take-over and the ways back to ovsdb-server, and interruptions of ovn-ic-db-node
	$(call system_tests,soak::(rollback|node_script|takeover)::)

# A part of the names of the scenarios to run.
SCENARIOS ?=

# Each scenario starts a control plane of its own.
kubernetes-test: packages test-runner build $(EARLIER_SOURCE) $(EARLIER_OVN_IC_DB) ## the Helm chart on a real control plane, whose programs are in PATH; as root (SCENARIOS)
	$(WITH_EARLIER) EARLIER_CHART="$(abspath $(EARLIER_SOURCE))/packaging/chart" \
		$(call system_tests,soak::kubernetes::) --test-threads 1 $(SCENARIOS)

# Another program to test, such as an earlier release, and its source tree.
MACHINE_PROGRAM ?=
MACHINE_SOURCE ?= .

machine-test: $(if $(MACHINE_PROGRAM),,build) $(EARLIER_SOURCE) $(EARLIER_OVN_IC_DB) ## the node tool in a virtual machine, with reboots; as root (SCENARIOS: podman, docker, package, units)
	$(SETUP)/install-packages.sh dpkg-dev e2fsprogs openssh-client
	$(SETUP)/install-qemu.sh
	package=$$(DPKG_DEB_COMPRESSOR_TYPE=none \
		$(EARLIER_SOURCE)/packaging/make-deb.sh "$(abspath $(EARLIER_OVN_IC_DB))" "$(abspath $(EARLIER_SOURCE))") && \
		EARLIER_PACKAGE="$$package" tests/machine/run.sh $(or $(MACHINE_PROGRAM),$(TARGET)/debug/ovn-ic-db) $(MACHINE_SOURCE) $(TARGET)/machine $(SCENARIOS)

# Further flags of the cross build.
ARM64_FLAGS ?=

# The native program plays the earlier release, so the files of each member move to arm64 and back.
arm64-test: packages test-runner build ## an arm64 build under QEMU: a node and a cluster with real zones (ARM64_FLAGS)
	program=$$($(SETUP)/build-arm64.sh $(ARM64_FLAGS)) && \
		OVN_IC_DB_BIN="$$program" EARLIER_OVN_IC_DB="$(abspath $(TARGET))/debug/ovn-ic-db" \
		$(call system_tests,(ovn::world::zones_converge|soak::upgrade::(cluster|zones)_)) --test-threads 1

PARTS ?= docker path git

from-nothing-test: ## `docker build` and `cargo install` in a new clone (PARTS: docker, path, git)
	tests/soak/from-nothing.sh $(PARTS)

FUZZ_MINUTES ?= 10
FUZZERS ?=

fuzz: ## run each fuzzer (FUZZ_MINUTES, FUZZERS)
	fuzz/run.sh $(FUZZ_MINUTES) $(FUZZERS)

# Changes the code in one place at a time, in a copy, and lists the changes that the crate's own tests do not notice.
# It has no `--version` of its own, so it is always built.
MUTANTS = $(TARGET)/tools/cargo-mutants@27.1.0/bin/cargo-mutants
# Files or patterns, and further flags. With `--iterate`, the mutants that were caught are not tried again.
MUTANT_FILES ?= crates/ovsdb-file/src/** crates/ovsdb-raft/src/file/**
MUTANT_FLAGS ?=

# The mutants share one build directory, so they run one at a time. Some always survive, such as those of texts, and
# some hang, so the exit statuses 2 and 3 are no failure.
mutants: $(MUTANTS) ## which wrong lines the tests of the storage code do not notice (MUTANT_FILES, MUTANT_FLAGS)
	CARGO_TARGET_DIR="$(abspath $(TARGET))" $(MUTANTS) mutants --jobs 1 --output $(TARGET) \
		$(MUTANT_FILES:%=--file '%') $(MUTANT_FLAGS) || { status=$$?; [ $$status = 2 ] || [ $$status = 3 ]; }

## Measure

# Another ovsdb-server to compare with, and further flags of the load generator.
REFERENCE ?= ovsdb-server
BENCH_FLAGS ?=

bench: packages release ## throughput, latency and memory, compared with ovsdb-server (REFERENCE, BENCH_FLAGS)
	$(CARGO) run --release -p ovn-ic-db-bench -- --reference $(REFERENCE) $(BENCH_FLAGS)
	$(CARGO) run --release -p ovn-ic-db-bench --bin status-bench

FAULT_ROUNDS ?= 10
# With `slow-disks`, `sites` or `far-links`, only that table is measured.
FAULT_ONLY ?=

faults: packages release ## what faults cost a cluster's clients, compared with ovsdb-server; as root (FAULT_ROUNDS, FAULT_ONLY, REFERENCE)
	$(CARGO) build --release -p ovn-ic-db-bench -p ovn-ic-db-tests --bin fault-figures --bin slow-links --bin ovn-ic-db-bench
ifeq ($(FAULT_ONLY),)
	$(TARGET)/release/ovn-ic-db-bench --reference $(REFERENCE) --only failover --rounds $(FAULT_ROUNDS)
	$(TARGET)/release/ovn-ic-db-bench --reference $(REFERENCE) --only short-probes --rounds 1
endif
	OVSDB_SERVER_BIN="$(if $(findstring /,$(REFERENCE)),$(abspath $(REFERENCE)),$(REFERENCE))" \
		$(TARGET)/release/fault-figures $(FAULT_ROUNDS) $(FAULT_ONLY)

world: packages test-runner build ## two zones with real daemons, on this server and on ovsdb-server
	$(call system_tests,\w+::world::) --no-capture

instructions: ## the instructions of each step of a commit; needs valgrind (UPDATE_EXPECT=1 records them)
	$(CARGO) run --release -p ovsdb-instructions
