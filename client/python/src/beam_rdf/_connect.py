"""Checks the arguments of a client."""

import ipaddress
import os
import re
import ssl
from collections.abc import Callable, Sequence
from urllib.parse import quote, urlsplit

from . import _databases
from ._client import Client
from ._errors import TlsError
from ._failover import Gateways, checked_session, checked_token
from ._statement import checked_timeout

_PATH = re.compile(rf"(?P<prefix>.*?)(/db/(?P<database>{_databases.NAME}))?(/sparql)?/*")
# As the command line reads them.
_TRUE = ("1", "true", "t", "yes", "y", "on")


def connect(
    urls: str | Sequence[str] | None = None,
    token: str | Callable[[], str] | None = None,
    database: str | None = None,
    *,
    tls_ca: str | os.PathLike[str] | ssl.SSLContext | None = None,
    allow_unencrypted: bool = False,
    timeout: float | None = None,
    retry_for: float = 30.0,
    session: bool = False,
) -> Client:
    """Returns a client for the gateways of one cluster. Nothing is sent before its first call.

    `urls` are in the order of preference. Without them, the variables BEAM_URL, BEAM_TOKEN, BEAM_TLS_CA and
    BEAM_ALLOW_UNENCRYPTED count.
    `token` may be a function, which is called for each request.
    `tls_ca` is a PEM file that replaces the authorities of the system, or a whole `ssl.SSLContext`.
    `allow_unencrypted` lets the token travel over http:// to another machine.
    `timeout` shortens the time limit of queries and updates, in seconds.
    `retry_for` is the number of seconds for which a call goes on after every gateway has failed once.
    With `session`, queries need no quorum and see the client's own writes, but may miss the newest writes of other clients.
    """
    # The token of the environment belongs to the URL of the environment, and goes to no other.
    if urls is None:
        urls = os.environ.get("BEAM_URL", "").replace(",", " ").split()
        token = (os.environ.get("BEAM_TOKEN") or None) if token is None else token
        tls_ca = tls_ca or os.environ.get("BEAM_TLS_CA") or None
        allow_unencrypted |= os.environ.get("BEAM_ALLOW_UNENCRYPTED", "").lower() in _TRUE
    parsed = [_parse_url(url) for url in ([urls] if isinstance(urls, str) else urls)]
    if not parsed:
        raise ValueError("name the URL of a gateway, or set BEAM_URL")
    if not retry_for >= 0:
        raise ValueError(f"`retry_for` is a number of seconds, not {retry_for!r}")
    if token is not None and not callable(token):
        checked_token(token)

    bases = list(dict.fromkeys(base for base, _ in parsed))
    if token is not None and not allow_unencrypted:
        _check_are_private(bases)
    tls = _tls_context(tls_ca) if any(base.startswith("https:") for base in bases) else None
    name = _one_database([database, *(named for _, named in parsed)])
    gateways = Gateways(bases, token, tls, retry_for, checked_session(session))
    return Client(gateways, name, checked_timeout(timeout))


def _parse_url(url: str) -> tuple[str, str | None]:
    """The URL of the gateway, and the database that its path names."""
    parts = urlsplit(url.strip())
    if "@" in url:
        raise ValueError("a URL must not have a user or a password: give the token as `token`")
    path = _PATH.fullmatch(parts.path)
    has_address = parts.hostname and parts.port != 0 and not re.search(r"\s", parts.netloc)
    if parts.scheme not in ("http", "https") or not has_address or parts.query or parts.fragment or path is None:
        raise ValueError(f"{url!r} is not the URL of a gateway, such as http://localhost:7080")
    authority = parts.netloc if parts.netloc.isascii() else parts.netloc.encode("idna").decode()
    return f"{parts.scheme}://{authority}{quote(path['prefix'], safe='/%')}", path["database"]


def _check_are_private(bases: list[str]) -> None:
    for base in bases:
        parts = urlsplit(base)
        if parts.scheme == "http" and not _is_loopback(parts.hostname or ""):
            raise ValueError(
                f"the token would travel to {base} without encryption: use https://, "
                "or pass allow_unencrypted=True if you trust the network"
            )


def _is_loopback(host: str) -> bool:
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"


def _one_database(names: list[str | None]) -> str:
    given = sorted({name for name in names if name is not None}) or ["default"]
    if len(given) > 1:
        raise ValueError(f"the arguments name several databases: {', '.join(given)}")
    return _databases.checked_name(given[0])


def _tls_context(tls_ca: str | os.PathLike[str] | ssl.SSLContext | None) -> ssl.SSLContext:
    if isinstance(tls_ca, ssl.SSLContext):
        return tls_ca
    try:
        return ssl.create_default_context(cafile=None if tls_ca is None else os.fspath(tls_ca))
    except OSError as error:
        raise TlsError(f"cannot read certificates in PEM from {tls_ca}: {error}") from error
