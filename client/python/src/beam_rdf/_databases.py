"""Lists, creates and drops databases, by the routes of Fuseki's administration."""

import json
import re
from urllib.parse import urlencode

from ._errors import ProtocolError
from ._failover import Gateways, Kind, Request
from ._gateway import Body, Response

NAME = r"[A-Za-z0-9][A-Za-z0-9_.-]{0,127}"

_PATH = "/db/$/datasets"


def checked_name(name: str) -> str:
    """Raises ValueError unless a database can have this name."""
    if not isinstance(name, str) or not re.fullmatch(NAME, name):
        raise ValueError(f"{name!r} is not the name of a database: use up to 128 letters, digits, `_`, `.` and `-`")
    return name


def names(gateways: Gateways) -> list[str]:
    return gateways.call(Request(Kind.CONTROL, "GET", _PATH), _read_names)


def create(gateways: Gateways, name: str) -> None:
    # The parameter gives the database Beam's own default, and not that for programs of Fuseki.
    form = urlencode({"dbName": checked_name(name), "language-tags": "lower"})
    body = Body.of("application/x-www-form-urlencoded", form.encode())
    gateways.call(Request(Kind.CATALOG, "POST", _PATH, body=body), Response.read)


def drop(gateways: Gateways, name: str) -> None:
    gateways.call(Request(Kind.CATALOG, "DELETE", f"{_PATH}/{checked_name(name)}"), Response.read)


def _read_names(response: Response) -> list[str]:
    body = response.read()
    try:
        return sorted(dataset["ds.name"].removeprefix("/") for dataset in json.loads(body)["datasets"])
    except (ValueError, KeyError, TypeError) as error:
        raise ProtocolError(f"the response of {response.url} lists no databases: check the URL") from error
