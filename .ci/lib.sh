# shellcheck shell=bash
# Shared by the scripts that run tests. It changes to the root of the checkout, and gives them a temporary directory and timed steps.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
export CARGO_TERM_COLOR=never

# Tests of real processes often wait, so one thread more than there are cores keeps these busy.
export RUST_TEST_THREADS=${RUST_TEST_THREADS:-$(($(nproc) + 1))}
# With CI=true, a skipped test fails. A plain clone has no ../shared, and skips the tests that need it.
if [[ -d ../shared/w3c && -z ${CI:-} ]]; then
    # Cargo does not build incrementally with CI=true, and so would not share the build of `cargo test`.
    export CI=true CARGO_INCREMENTAL=1
fi

# Simulated clusters sync real files thousands of times, which costs nothing in memory.
memory=$(df -Pk /dev/shm 2>/dev/null | awk 'END { print $4 + 0 }')
if [[ -w /dev/shm && $memory -gt 4000000 ]]; then export TMPDIR=/dev/shm; fi
TMPDIR=$(mktemp -d)
export TMPDIR
times=

# A script may redefine this function.
clean_up() { :; }
trap 'clean_up || true; rm -rf "$TMPDIR"; printf %s "$times"' EXIT

step() { # NAME COMMAND...
    local name=$1 began=$SECONDS status=0 verdict=
    shift
    echo "== $name"
    "$@" || status=$?

    ((status == 0)) || verdict=": FAILED"
    times+="$(printf '%3d:%02d  %s' $(((SECONDS - began) / 60)) $(((SECONDS - began) % 60)) "$name$verdict")"$'\n'
    return "$status"
}

# `cargo test`, with the time of each test, and with a limit for each test program.
timed_tests() { # ARGUMENT OF cargo test...
    cargo test --locked --no-fail-fast --config "target.'cfg(all())'.runner = '$PWD/.ci/timed'" "$@"
}
