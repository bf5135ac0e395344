"""Finds the program that was installed with this package."""

from importlib.metadata import distribution
from pathlib import Path


def program() -> Path:
    """Returns the path of the program `beam` of this package, whether or not it is on PATH.

    Raises FileNotFoundError if the program has been removed.
    """
    installed = distribution("beam-rdf")
    recorded = [str(file) for file in installed.files or [] if file.name == "beam"]
    # `pip install --target` moves the program to this place, and does not record that.
    for file in [*recorded, "bin/beam"]:
        path = Path(str(installed.locate_file(file)))
        if path.is_file():
            return path.resolve()
    raise FileNotFoundError("the program `beam` is missing from the package beam-rdf: install its wheel again")
