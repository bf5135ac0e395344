"""The change feed.

A feed reads pages, and to follow the database it goes on with server-sent events after the first page. Its place moves only with
whole changes, and every request begins at that place. So another gateway continues without a gap or a repeat.
"""

import dataclasses
import json
import time
from collections import deque
from collections.abc import Iterator
from http import HTTPStatus
from typing import Self

from . import _errors, _statement, _version
from ._errors import AccessError, BeamError, ProtocolError, UnavailableError
from ._failover import Gateways, Kind, Request
from ._gateway import Broken, Response
from ._patch import Change, PatchReader
from ._statement import At
from ._version import Version

_PAGE = "application/rdf-patch"
_EVENTS = "text/event-stream"
# A gateway sends the place of a quiet feed every 15 s.
_SILENCE_SECONDS = 45.0
# Keeps streams that end as soon as they have begun from being opened in a tight loop.
_RECONNECT_SECONDS = 0.05


class Feed:
    """An iterator over changes, from `Client.changes`. One thread reads it, and any thread may close it.

    After an UnavailableError, iterating again goes on where it has stopped.
    """

    def __init__(self, gateways: Gateways, path: str, after: At | None, graph: str | None, follow: bool) -> None:
        self.place = "latest" if after is None else _statement.at_text(after)
        """All changes up to this place have been returned. It also moves while nothing matches."""
        self._gateways = gateways
        self._path = path
        self._filter = [] if graph is None else [("graph", graph)]
        self._follows = follow
        self._is_closed = False
        self._response: Response | None = None
        self._events: Iterator[Change | str] = iter(())
        self._ready: deque[Change | str] = deque()
        """Changes and places that have arrived, and that `place` has not reached yet."""

        self._reached, self._newest = self._read_page()
        if after is None:
            self.place = str(self._ready.pop())
            self._ready.clear()

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> Change:
        while not self._is_closed:
            if self._ready:
                item = self._ready.popleft()
                self.place = item.place if isinstance(item, Change) else item
                if isinstance(item, Change):
                    self._gateways.advance_session(item.version)
                    return item
            elif self._follows:
                self._await_event()
            elif self._reached < self._newest:
                self._reached, _ = self._read_page()
            else:
                break
        raise StopIteration

    def close(self) -> None:
        """Ends the iteration, also in a thread that waits for the next change."""
        self._is_closed = True
        if self._response is not None:
            self._response.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_exception: object) -> None:
        self.close()

    def _request(self, media_type: str) -> Request:
        request = Request(Kind.FEED, "GET", self._path, [("after", self.place), *self._filter], accept=media_type)
        return dataclasses.replace(request, silence_seconds=_SILENCE_SECONDS) if media_type == _EVENTS else request

    def _read_page(self) -> tuple[Version, Version]:
        """Returns the version at the end of the page, and the newest one of the database."""

        def read(response: Response) -> tuple[Version, Version]:
            versions = _version.parse(response.headers["Beam-Version"]), _version.parse(response.headers["Beam-Latest"])
            self._ready.extend(_page(response))
            return versions

        return self._gateways.call(self._request(_PAGE), read)

    def _await_event(self) -> None:
        try:
            self._ready.append(next(self._events))
            return
        except AccessError as error:
            # A stream ends when its token expires, and a function may have the next one. Changed rights would change the feed.
            if error.status != HTTPStatus.UNAUTHORIZED:
                raise
        except (Broken, UnavailableError, StopIteration):
            if self._response is not None and not self._is_closed:
                self._gateways.avoid(self._response.url)
                time.sleep(_RECONNECT_SECONDS)

        try:
            if not self._is_closed:
                self._gateways.call(self._request(_EVENTS), self._begin_events)
        except BeamError:
            if not self._is_closed:
                raise

    def _begin_events(self, response: Response) -> None:
        """A gateway reports an outage as an event, so a stream counts as begun only with its first place."""
        self._response = response
        self._events = _events(response)
        try:
            if not self._is_closed:
                self._ready.append(next(self._events))
        except Broken:
            if not self._is_closed:
                raise
        if self._is_closed:
            response.close()


def _page(response: Response) -> list[Change | str]:
    """All changes of a page, and then its place."""
    _require(response, _PAGE)
    reader = PatchReader()
    changes = [change for line in response.lines() if (change := reader.add(line.decode()))]
    place = response.headers["Beam-Place"]
    if reader.is_within_change or place is None:
        raise ProtocolError(f"a page of changes from {response.url} is incomplete")
    if changes:
        changes[-1] = dataclasses.replace(changes[-1], place=place)
    return [*changes, place]


def _events(response: Response) -> Iterator[Change | str]:
    """Yields changes, and the places of a quiet feed, until the stream fails or ends."""
    reader = PatchReader()
    fields: dict[str, str] = {}
    data: list[str] = []
    try:
        _require(response, _EVENTS)
        for line in response.lines():
            name, _, value = line.decode().partition(": ")
            if name == "data":
                data.append(value)
            elif line:
                fields[name] = value
            else:
                yield from _event(response.url, fields, data, reader)
                fields = {}
                data = []
        raise UnavailableError(f"{response.url} has ended the stream of changes")
    finally:
        response.close()


def _event(url: str, fields: dict[str, str], data: list[str], reader: PatchReader) -> Iterator[Change | str]:
    kind = fields.get("event", "message")
    if kind == "problem":
        document = "\n".join(data)
        raise _errors.from_response(url, json.loads(document)["status"], document.encode())
    if kind == "place":
        yield fields["id"]
    elif kind == "message":
        for row in data:
            if change := reader.add(row):
                yield dataclasses.replace(change, place=fields["id"])


def _require(response: Response, media_type: str) -> None:
    found = response.headers.get_content_type()
    if found != media_type:
        raise ProtocolError(f"{response.url} answered with {found}, which is no change feed: check the URL")
