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

    # Its speed does not matter, so it is built without its profiles and is not optimised.
    sed -i '/^\[profile/,$d' Cargo.toml
    CARGO_PROFILE_RELEASE_OPT_LEVEL=0 RUSTC_WORKSPACE_WRAPPER='' cargo build --quiet --release --locked -p beam-node --target-dir ../target
    mv ../target/release/beam "$released/beam"
    rm -r "$released/source" "$released/target"
fi
echo "$released/beam"
