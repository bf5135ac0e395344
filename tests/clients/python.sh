#!/usr/bin/env bash
# The tests of Beam's own client for Python. They start their databases with $BEAM.
source "$(dirname "$0")/../deploy/lib.sh"
python=${BEAM_PYTHON:-python3}
needs openssl
for module in pandas pyarrow rdflib; do
    "$python" -c "import importlib.util, sys; sys.exit(not importlib.util.find_spec('$module'))" ||
        skip "$module is not installed: see tests/clients/install.sh"
done

export BEAM PYTHONDONTWRITEBYTECODE=1 PYTHONPATH=$repository/client/python/src
"$python" -m unittest discover --start-directory "$repository/client/python/tests" "$@"
