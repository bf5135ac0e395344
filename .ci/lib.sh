# shellcheck shell=bash
# Shared by the scripts that run tests. It changes to the root of the checkout, and gives them a temporary directory and timed steps.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
export CARGO_TERM_COLOR=never

# Tests of real processes often wait, so one thread more than there are cores keeps these busy.
export RUST_TEST_THREADS=${RUST_TEST_THREADS:-$(($(nproc) + 1))}
export NEXTEST_TEST_THREADS=$RUST_TEST_THREADS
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

# Puts a program of conda-forge on PATH, and installs it below target/tools/ at its first use.
from_conda() { # PACKAGE VERSION
    local prefix=$PWD/target/tools/$1-$2
    PATH=$prefix/bin:$PATH
    [[ -d $prefix/bin ]] || micromamba create --quiet --yes --no-deps --root-prefix "$PWD/target/tools/mamba" --prefix "$prefix" \
        --override-channels --channel conda-forge "$1==$2"
}

# Runs tests of the workspace, each in a process of its own. `.config/nextest.toml` has their time limit.
nextest() { # OPTION...
    command -v cargo-nextest >/dev/null || from_conda cargo-nextest 0.9.132 || return
    # Bash lets a background command ignore SIGINT, which some tests send.
    env --default-signal=INT,QUIT cargo nextest run --locked --no-fail-fast "$@" </dev/null
}
