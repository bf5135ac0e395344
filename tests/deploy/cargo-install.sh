#!/usr/bin/env bash
# Installs the last commit as a user without a checkout does, and runs the demo. CARGO_TARGET_DIR saves compiling dependencies.
# Arguments go to `cargo install`.
[[ ${CARGO_TARGET_DIR:-/} == /* ]] || export CARGO_TARGET_DIR=$PWD/$CARGO_TARGET_DIR
source "$(dirname "$0")/lib.sh"
needs cargo

cargo install --locked --git "file://$repository" beam-node --root "$work/installed" "$@"
prints '^beam$' ls installed/bin
prints '^beam [0-9]' installed/bin/beam --version
# It fails if a write is lost.
installed/bin/beam demo --wan none --json </dev/null
