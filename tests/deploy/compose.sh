#!/usr/bin/env bash
# Lets Compose render deploy/compose/compose.yaml, and runs its services as processes of $BEAM: see pods/compose.py.
# shellcheck source=pods/lib.sh
source "$(dirname "$0")/pods/lib.sh"
from_conda docker-compose docker-compose 5.5.1
isolated compose.py
