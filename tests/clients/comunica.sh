#!/usr/bin/env bash
source "$(dirname "$0")/lib.sh"
needs_npm @comunica/query-sparql

snippet applications/clients.md Comunica >example.mjs
prints '^[1-9][0-9]+$' node example.mjs
# Node looks for packages beside the file that imports them.
cp "$here/comunica.mjs" .
node comunica.mjs
