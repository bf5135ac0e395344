#!/usr/bin/env bash
# Builds `beam` of a released commit once, below target/released/, and prints its path: build-released.sh COMMIT
set -euo pipefail
cd "$(dirname "$0")/../.."
commit=$(git rev-parse --short=8 "${1:?name a commit}")
released=$PWD/target/released/$commit

if [[ ! -x $released/beam ]]; then
    mkdir -p "$released/source"
    git archive "$commit" | tar -x -C "$released/source"
    cd "$released/source"

    # Its own profile takes longer to build, and without any optimisation two cores cannot run a cluster under load.
    sed -i '/^\[profile/,$d' Cargo.toml
    export CARGO_PROFILE_RELEASE_OPT_LEVEL=1 CARGO_PROFILE_RELEASE_LTO=off RUSTC_WORKSPACE_WRAPPER=''
    CARGO_INCREMENTAL=0 cargo build --quiet --release --locked -p beam-node --target-dir ../target
    mv ../target/release/beam "$released/beam"
    rm -r "$released/source" "$released/target"
fi
echo "$released/beam"
