#!/usr/bin/env bash
# Builds a released commit, and upgrades a cluster of it to this checkout, node by node and under load.
# Usage: upgrade.sh [COMMIT [OPTIONS OF beam-bench upgrade]]
# BEAM_BENCH names a `beam-bench` that is already built.
set -euo pipefail
cd "$(dirname "$0")/../.."
released=$(tests/deploy/build-released.sh "${1:-7d04a5d5}")

[[ -z ${BEAM_BENCH:-} ]] || exec "$BEAM_BENCH" upgrade --from "$released" "${@:2}"
cargo run --release -p beam-bench -- upgrade --from "$released" "${@:2}"
