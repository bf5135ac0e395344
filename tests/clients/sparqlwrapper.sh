#!/usr/bin/env bash
source "$(dirname "$0")/lib.sh"
needs_python SPARQLWrapper

snippet applications/clients.md SPARQLWrapper >example.py
prints '^[1-9][0-9]+$' "$python" example.py
"$python" "$here/with_sparqlwrapper.py"
