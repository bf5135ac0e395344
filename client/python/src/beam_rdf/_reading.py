"""The options that say how RDF is read, and what a gateway reports about that."""

import os
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Literal

from . import _warnings

OddTerms = Literal["refuse", "repair", "keep"]
BlankNodes = Literal["content", "new", "keep", "jena"]
Literals = Literal["written", "tdb2"]
Contexts = Mapping[str, str | os.PathLike[str]]


@dataclass(frozen=True)
class Reading:
    """The options of `beam load`, apart from the format."""

    base: str | None
    encoding: str | None
    rdf_star: bool
    skip_invalid: bool
    odd_terms: OddTerms
    blank_nodes: BlankNodes | None
    literals: Literals

    def parameters(self) -> list[tuple[str, str]]:
        """Leaves out the defaults of the gateway."""
        values = {
            "base": self.base,
            "encoding": self.encoding,
            "rdf-star": "true" if self.rdf_star else None,
            "skip-invalid": "true" if self.skip_invalid else None,
            "odd-terms": None if self.odd_terms == "refuse" else self.odd_terms,
            "blank-nodes": None if self.blank_nodes == "new" else self.blank_nodes or "content",
            "literals": None if self.literals == "written" else self.literals,
        }
        return [(name, value) for name, value in values.items() if value is not None]


@dataclass(frozen=True)
class Findings:
    """What a load has not read as it was written. The tuples have the first 100 messages, each with its file and place."""

    skipped: int = 0
    skipped_parts: tuple[str, ...] = field(default=(), repr=False)
    repaired: int = 0
    repairs: tuple[str, ...] = field(default=(), repr=False)
    warnings: tuple[str, ...] = ()

    @staticmethod
    def of(report: Mapping[str, Any]) -> Findings:
        """The findings in the JSON of a response. It warns of what the reader may have misunderstood."""
        for warning in report.get("warnings", ()):
            if warning not in report.get("shape_warnings", ()):
                _warnings.warn(warning)
        return Findings(
            report.get("skipped", 0),
            tuple(report.get("skipped_parts", ())),
            report.get("repaired", 0),
            tuple(report.get("repairs", ())),
            tuple(report.get("warnings", ())),
        )
