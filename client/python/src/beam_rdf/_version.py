"""Versions of a cluster."""

import re
from typing import NamedTuple

from ._errors import ProtocolError

SYNTAX = re.compile(r"([0-9]+)\.([0-9]+)")


class Version(NamedTuple):
    """The state of the database after an entry of its log. Later versions are greater, and `str()` gives `1.42`."""

    epoch: int
    entry: int

    def __str__(self) -> str:
        return f"{self.epoch}.{self.entry}"


def parse(text: str | None) -> Version:
    """Reads the version that a response names."""
    match = SYNTAX.fullmatch(text or "")
    if match is None:
        raise ProtocolError("the response names no version, so it is not that of a Beam gateway: check the URL")
    return Version(int(match[1]), int(match[2]))
