#!/usr/bin/env bash
# Builds a released commit, and upgrades a cluster of it to this checkout, node by node and under load.
# Usage: upgrade.sh [COMMIT [OPTIONS OF beam-bench upgrade]]
set -euo pipefail
cd "$(dirname "$0")/../.."
commit=$(git rev-parse --short "${1:-99f5686}")
released=$PWD/target/released/$commit

if [[ ! -x $released/beam ]]; then
    mkdir -p "$released/source"
    git archive "$commit" | tar -x -C "$released/source"
    # Its speed does not matter, so it is optimised less than a release.
    CARGO_PROFILE_RELEASE_OPT_LEVEL=1 CARGO_PROFILE_RELEASE_LTO=off CARGO_PROFILE_RELEASE_DEBUG=false \
        cargo build --release --locked --manifest-path "$released/source/Cargo.toml" -p beam-node --target-dir "$released/target"
    cp "$released/target/release/beam" "$released/beam"
    rm -r "$released/source" "$released/target"
fi
cargo run --release -p beam-bench -- upgrade --from "$released/beam" "${@:2}"
