# shellcheck shell=bash disable=SC2034
# The tests of clients need a gateway with node/program/cli/src/demo/sample.ttl in its default graph. Exit code 77 means skipped.
source "$(dirname "${BASH_SOURCE[0]}")/../deploy/lib.sh"
: "${BEAM_URL:?the URL of a gateway that requires a token}" "${BEAM_TOKEN:?the token of a writer}"
here=$repository/tests/clients python=${BEAM_PYTHON:-python3}

needs_python() { # MODULE
    "$python" -c "import $1" 2>/dev/null || skip "$1 is not installed: see tests/clients/install.sh"
}

needs_npm() { # PACKAGE
    needs node
    [[ -d ${BEAM_NODE_MODULES:-}/$1 ]] || skip "$1 is not installed: see tests/clients/install.sh"
    ln -s "$BEAM_NODE_MODULES" node_modules
}
