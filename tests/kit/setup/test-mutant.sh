#!/bin/sh
# Runs a test binary for `make mutants`, until its first failure:
#     test-mutant.sh BINARY [ARGUMENT...]
set -eu

# A test that is ended does not remove its files.
TMPDIR=$(mktemp -d)
trap 'rm -rf --one-file-system "$TMPDIR"' EXIT
trap 'exit 130' INT TERM

# A failed property is neither shrunk nor saved, as a saved case would be tried on all later mutants.
export TMPDIR PROPTEST_MAX_SHRINK_ITERS=0 PROPTEST_DISABLE_FAILURE_PERSISTENCE=1
export TEST_DEADLINE="${TEST_DEADLINE:-20}"

# A mutant may loop, allocate or write without end. `--fail-fast` is not stable yet.
RUSTC_BOOTSTRAP=1 prlimit --cpu=60 --data=$((2 << 30)) --fsize=$((1 << 30)) --core=0 \
    "$@" -Z unstable-options --fail-fast
