"""`python -m beam_rdf` runs the program `beam` in place of this process."""

import os
import sys

from . import program

try:
    os.execv(program(), ["beam", *sys.argv[1:]])
except OSError as error:
    sys.exit(f"error: {error}")
