#!/usr/bin/env bash
source "$(dirname "$0")/lib.sh"
: "${BEAM_ORIGIN:?an origin that the gateway allows, with a free port of 127.0.0.1}"
needs "${CHROMIUM:-chromium}"
needs_npm @zazuko/yasgui

snippet applications/clients.md YASGUI | sed "s|http://127.0.0.1:7080|$BEAM_URL|" >index.html
node "$here/yasgui.mjs"
