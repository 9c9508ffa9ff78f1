# make run    the program                    make test   everything that must pass
# make check  format, lints and quick tests, which need no other programs
# make demo   three zones whose pods ping each other, to play with; as root. OVN=25.03, NODES=3
# make catalogue  mistakes and unusual set-ups with real packets, against `doctor` and `trace` (docs/dev/packets.md)
# make world  two zones with real daemons
# make bench  ours beside Debian's server    make soak   random requests and faults for hours
# make image  the container images           make dist   all files of a release, in dist/
# make advisories  known vulnerabilities and yanked versions among the dependencies; needs the network
# make fuzz   each fuzzer for FUZZ_MINUTES (10), those of FUZZERS or all
# make faults what faults cost a cluster's clients, ours beside Debian's
# make instructions  a report of the instructions that each step of a commit takes
# make upgrade-test  a cluster of an earlier version is upgraded under writers
# make kubernetes-test  the Helm chart on a real control plane, whose programs must be in PATH
# make from-nothing-test  `docker build` and `cargo install` of a new clone: all PARTS, or some of docker, path, git
# make package-test  the Debian package: lintian, the upgrade from an earlier one and the way back
# make simulate  whole clusters on simulated time: SEEDS of each mixture or of MIX, or one SEED with its trace

CARGO ?= cargo
# With LOCKED=--locked, the lints and tests fail on an outdated Cargo.lock instead of updating it.
LOCKED ?=
NEXTEST := $(shell command -v cargo-nextest)

# The allocator is built for pages of one size or smaller ones. Kernels for ARM have 4, 16 or 64 KiB.
ifeq ($(shell uname -m),aarch64)
export JEMALLOC_SYS_WITH_LG_PAGE ?= 16
endif

.PHONY: run check packages lint advisories instructions build test upgrade-test package-test image dist demo catalogue world bench faults simulate soak fuzz clean

# Where the usual directories belong to another user, as with Debian's OVN packages, the program gets some of its own.
run:
	@if [ -d /etc/ovn ] && ! [ -w /etc/ovn ]; then \
		state=$${XDG_STATE_HOME:-$$HOME/.local/state}/ovn-ic-db; \
		export OVN_DBDIR=$${OVN_DBDIR:-$$state/db} OVN_RUNDIR=$${OVN_RUNDIR:-$$state/run} OVN_LOGDIR=$${OVN_LOGDIR:-$$state/log}; \
	fi; \
	echo "$(CARGO) run --profile quick"; \
	exec $(CARGO) run --profile quick

# The tests that need no root, no containers and none of Debian's packages, in flags that both runners take. With
# `--workspace`, dependencies have the features of `make test`, and are not compiled again. The skipped tests run
# `ovsdb-tool`.
QUICK_INTEGRATION_TESTS = commit_permit corpora database faults judge member placement power_cut print_parse properties \
	protocol release_version scheduler scripts wire_log wire_messages
QUICK_TESTS = --workspace --exclude ovn-ic-db-tests --lib --bin ovn-ic-db --bin simulate \
	$(QUICK_INTEGRATION_TESTS:%=--test %) -- --skip member::file::tests::

check: lint
	$(CARGO) $(if $(NEXTEST),nextest run,test) $(LOCKED) $(QUICK_TESTS)

packages:
	tests/kit/setup/install-packages.sh
	tests/kit/setup/install-python.sh
	tests/kit/setup/unpack-newer-ovsdb.sh

# Finds dependencies that no source names. Version 0.10 needs a newer Rust.
MACHETE_VERSION = 0.9.1
MACHETE_ROOT = $(or $(CARGO_TARGET_DIR),target)/cargo-machete-$(MACHETE_VERSION)

$(MACHETE_ROOT)/bin/cargo-machete:
	$(CARGO) install cargo-machete --version $(MACHETE_VERSION) --locked --debug --root $(MACHETE_ROOT)

# Checks dependencies by deny.toml. Its checks change between versions, so one in PATH is used only if it has this one.
DENY_VERSION = 0.22.3
DENY_ROOT = $(or $(CARGO_TARGET_DIR),target)/cargo-deny-$(DENY_VERSION)
ifeq ($(shell cargo-deny --version 2>/dev/null),cargo-deny $(DENY_VERSION))
DENY := $(shell command -v cargo-deny)
else
DENY := $(DENY_ROOT)/bin/cargo-deny
endif

$(DENY_ROOT)/bin/cargo-deny:
	CARGO_PROFILE_DEV_DEBUG=0 $(CARGO) install cargo-deny --version $(DENY_VERSION) --locked --debug --root $(DENY_ROOT)

# Naming the examples gives the documentation the features of clippy's line, so that no dependency is compiled twice.
lint: $(MACHETE_ROOT)/bin/cargo-machete $(DENY)
	$(CARGO) fmt --all --check
	$(MACHETE_ROOT)/bin/cargo-machete crates tests benches
	$(DENY) $(LOCKED) --workspace check --deny warnings licenses bans sources
	$(CARGO) clippy $(LOCKED) --workspace --all-targets -- -D warnings
	RUSTDOCFLAGS="-D warnings" $(CARGO) doc $(LOCKED) --workspace --no-deps --lib --bins --examples

# Not among the lints: it fetches RustSec's database, and its result changes without a commit.
advisories: $(DENY)
	$(DENY) $(LOCKED) --workspace check advisories

# Compares the instructions of each step of a commit with the recorded ones. Needs valgrind. REWRITE=1 records them.
instructions:
	$(CARGO) run --release -p ovsdb-instructions

# Integration tests look for the program beside themselves: same profile.
build:
	$(CARGO) build -p ovn-ic-db

# The program is built with the tests of its own package. Two more tests than CPUs: those with containers mostly wait.
# Installing packages mostly waits, too. `cargo test` does not know which tests must run alone, so it runs one at a time.
test:
	@$(MAKE) packages & installing=$$!; $(MAKE) lint; status=$$?; wait $$installing && exit $$status
ifneq ($(NEXTEST),)
	$(CARGO) nextest run $(LOCKED) --workspace --no-fail-fast --test-threads $$(($$(nproc) + 2))
else
	$(CARGO) test $(LOCKED) --workspace --tests --no-fail-fast -- --test-threads 1
endif

IMAGE ?= ovn-ic-db:latest

# On debian:trixie-slim, or on what BASE names; made from Debian's packages where there is no registry.
image:
	$(CARGO) build --release -p ovn-ic-db
	docker/make-image.sh $${CARGO_TARGET_DIR:-target}/release/ovn-ic-db $(IMAGE)
	docker/make-image.sh --minimal $${CARGO_TARGET_DIR:-target}/release/ovn-ic-db $(IMAGE)-minimal

dist:
	packaging/make-dist.sh

# Another ovsdb-server to compare with, and further flags of the load generator.
REFERENCE ?= ovsdb-server
BENCH_FLAGS ?=

bench: packages
	$(CARGO) build --release -p ovn-ic-db
	$(CARGO) run --release -p ovn-ic-db-bench -- --reference $(REFERENCE) $(BENCH_FLAGS)
	$(CARGO) run --release -p ovn-ic-db-tests --bin look-figures
	$(CARGO) bench -p ic-view --bench thousand_zones

SOAK_SECONDS ?= 14400
# The next seed, for the next soak.
SOAK_SEED ?= $${CARGO_TARGET_DIR:-target}/soak-seed

# First the guard and changes of hosts with real packets, in the combinations that `make test` leaves out, and the whole catalogue.
# Then in rounds, each from a new seed on: a hundred schemas on both servers, simulated clusters, ten minutes of random faults
# in a cluster with writers and monitors, a large snapshot, and pairs of the catalogue. The first failure ends it. The next
# soak begins with the round that failed or was stopped.
soak: packages
	$(CARGO) build --release -p ovn-ic-db
	$(CARGO) test --release -p ovn-ic-db-tests --test packets -- --ignored --test-threads=1 guard:: hand_over:: hosts::
	@end=$$(($$(date +%s) + $(SOAK_SECONDS))); \
	CATALOGUE_PAIRS=0 $(MAKE) catalogue || exit 1; \
	while [ "$$(date +%s)" -lt "$$end" ]; do \
		seed=$$(cat $(SOAK_SEED) 2>/dev/null || date +%s | tee $(SOAK_SEED)); \
		DIFFERENTIAL_SEED=$$seed DIFFERENTIAL_SCHEMAS=100 DIFFERENTIAL_STEPS=60000 \
			$(CARGO) test --release -p ovn-ic-db-tests --test differential -- --nocapture \
			|| exit 1; \
		$(MAKE) simulate FROM=$$seed SEEDS=100 || exit 1; \
		CLUSTER_SEED=$$seed CLUSTER_SOAK_SECONDS=600 \
			$(CARGO) test --release -p ovn-ic-db-tests --test cluster soak:: -- --nocapture \
			|| exit 1; \
		CLUSTER_SNAPSHOT_MB=400 \
			$(CARGO) test --release -p ovn-ic-db-tests --test cluster snapshot:: -- --nocapture \
			|| exit 1; \
		CATALOGUE_ONLY=pairs CATALOGUE_SEED=$$seed $(MAKE) catalogue || exit 1; \
		echo $$((seed + 100)) > $(SOAK_SEED); \
	done

catalogue: packages
	$(CARGO) build --release -p ovn-ic-db
	$(CARGO) test --release -p ovn-ic-db-tests --test packets catalogue::whole -- --ignored --nocapture

FUZZ_MINUTES ?= 10
FUZZERS ?=

fuzz:
	fuzz/run.sh $(FUZZ_MINUTES) $(FUZZERS)

FAULT_ROUNDS ?= 10

faults: packages
	$(CARGO) build --release -p ovn-ic-db
	$(CARGO) run --release -p ovn-ic-db-tests --bin fault-figures -- $(FAULT_ROUNDS)

SEEDS ?= 300
FROM ?= 0
MIX ?=
SEED ?=
TRACE ?= target/simulation.trace

simulate:
	$(CARGO) build --profile checked -p ovsdb-simulation
ifneq ($(SEED),)
	$${CARGO_TARGET_DIR:-target}/checked/simulate seed $(SEED) --mixture $(MIX) --trace $(TRACE)
else
	$${CARGO_TARGET_DIR:-target}/checked/simulate seeds --from $(FROM) --count $(SEEDS) $(if $(MIX),--mixture $(MIX))
endif

EARLIER ?= d4f0eae

# The last release without the guard, which the guard's tests of mixed clusters need.
WITHOUT_GUARD = 06d7285

# Runs the ignored cluster tests that match $(2) with the program of the commit $(1).
TEST_WITH_EARLIER = set -e; tree=$$(mktemp -d); trap 'git worktree remove --force $$tree' EXIT; \
	git worktree add --quiet --detach $$tree $(1); \
	target=$$(realpath -m $${CARGO_TARGET_DIR:-target})/earlier; \
	CARGO_TARGET_DIR=$$target $(CARGO) build --locked --manifest-path $$tree/Cargo.toml -p ovn-ic-db; \
	EARLIER_OVN_IC_DB=$$target/debug/ovn-ic-db \
		$(CARGO) test -p ovn-ic-db-tests --test cluster -- --ignored --nocapture $(2)

# A cluster of the version EARLIER is upgraded node by node while clients write, and goes back.
upgrade-test: packages build
	@$(call TEST_WITH_EARLIER,$(EARLIER),takeover:: hand_over:: world::)
	@$(call TEST_WITH_EARLIER,$(WITHOUT_GUARD),enforcement:: guard_upgrade::)

# Three zones with real packets, until Ctrl-C. The program says which package is missing.
demo:
	@[ "$$(id -u)" = 0 ] || { echo "make demo needs root, to create namespaces and network devices" >&2; exit 1; }
	$(CARGO) build --workspace --bin ovn-ic-db --bin demo
	@exec $${CARGO_TARGET_DIR:-target}/debug/demo

EARLIER_RELEASE ?= d4f0eae
# That version's program, if it is built already, and a part of the names of the stories to run.
EARLIER_OVN_IC_DB ?=
STORIES ?=

# Commands that set `tree` to the source of EARLIER_RELEASE, and `program` to its program.
WITH_EARLIER_RELEASE = set -e; tree=$$(mktemp -d); trap 'rm -rf $$tree' EXIT; \
	git archive $(EARLIER_RELEASE) | tar --extract --directory $$tree; \
	program=$(abspath $(EARLIER_OVN_IC_DB)); \
	if [ -z "$$program" ]; then \
		target=$$(realpath -m $${CARGO_TARGET_DIR:-target})/earlier-$(EARLIER_RELEASE); \
		program=$$target/debug/ovn-ic-db; \
		[ -x $$program ] || CARGO_TARGET_DIR=$$target $(CARGO) build --locked --manifest-path $$tree/Cargo.toml; \
	fi

.PHONY: kubernetes-test from-nothing-test

# Installs and upgrades the chart, also a release of EARLIER_RELEASE. Each story starts a control plane of its own.
kubernetes-test: build
	@$(WITH_EARLIER_RELEASE); \
	EARLIER_OVN_IC_DB=$$program EARLIER_CHART=$$tree/packaging/chart \
		$(CARGO) test -p ovn-ic-db-tests --test helm_chart -- --ignored --test-threads 1 $(STORIES)

PARTS ?= docker path git

from-nothing-test:
	tests/soak/from-nothing.sh $(PARTS)

# The tests of the Debian package that `make test` leaves out, with a package of EARLIER_RELEASE. Needs lintian.
package-test: packages build
	@$(WITH_EARLIER_RELEASE); \
	package=$$(VERSION=0.0.1 DPKG_DEB_COMPRESSOR_TYPE=none $$tree/packaging/make-deb.sh $$program $$tree); \
	EARLIER_PACKAGE=$$package $(CARGO) test -p ovn-ic-db-tests --test package -- --ignored

# Two availability zones with real daemons on the reference and on ours, with times side by side.
world: packages build
	$(CARGO) test -p ovn-ic-db-tests --test world -- --nocapture

clean:
	$(CARGO) clean
