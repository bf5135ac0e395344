"""The hints that a gateway adds to its response."""

from . import _warnings
from ._failover import LOG
from ._gateway import Response

_UNUSABLE = "unusable_geometries"
_IGNORED = "ignored_keys"
_MESSAGES = {
    "kept_in_named_graph": (
        "Matching facts in a named graph were not deleted: a DELETE without GRAPH changes only the stored default graph. "
        "Write GRAPH ?g { ... } around its triples and its pattern, or use the option delete-from-all-graphs."
    ),
    _IGNORED: "LOAD has skipped keys and names that have no meaning in its JSON-LD.",
    _UNUSABLE: "Rows may be missing, because a spatial function could not use some values. A query shows one of them.",
}


def warn_of_query(response: Response) -> None:
    """Logs the notice in the header of a result, unless its body has that."""
    if response.headers.get("Beam-Notice") != _UNUSABLE:
        warn(response)


def warn(response: Response, message: str | None = None) -> str | None:
    """Logs and returns the notice of a response, if it has one. `message` is the gateway's own text for it."""
    code = response.headers.get("Beam-Notice")
    if message is None and code is not None:
        message = _MESSAGES.get(code, f"The gateway has answered with the notice {code}.")
    if message is not None and code in (_UNUSABLE, _IGNORED):
        _warnings.warn(message)
    elif message is not None:
        LOG.warning("%s", message)
    return message
