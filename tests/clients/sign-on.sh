#!/usr/bin/env bash
# Needs no running gateway: it starts $BEAM and an identity provider by itself.
source "$(dirname "$0")/../deploy/lib.sh"
: "${BEAM_ORIGIN:?http://127.0.0.1 with a free port}"
needs node "${CHROMIUM:-chromium}"
[[ -d ${BEAM_NODE_MODULES:-}/oidc-provider ]] || skip "oidc-provider is not installed: see tests/clients/install.sh"

BEAM=$BEAM node "$repository/tests/clients/sign-on.mjs"
