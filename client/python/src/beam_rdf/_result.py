"""Results of queries. They arrive as TSV, or as N-Triples for CONSTRUCT and DESCRIBE, and are decoded when they are read."""

import io
import itertools
import re
from collections.abc import Callable, Generator, Iterable, Iterator, Sequence
from functools import lru_cache
from typing import TYPE_CHECKING, Any, Literal, get_args

from . import _terms, _version, _warnings
from ._errors import IncompleteResultError, ProtocolError
from ._failover import cut_off
from ._gateway import Broken, Response
from ._values import to_value
from ._version import Version

if TYPE_CHECKING:
    import pandas  # type: ignore[import-not-found, import-untyped, unused-ignore]
    import pyarrow  # type: ignore[import-not-found, import-untyped, unused-ignore]

Decimals = Literal["exact", "float"]

_TABLE = "text/tab-separated-values"
_TRIPLES = "application/n-triples"
ACCEPT = f"{_TABLE}, {_TRIPLES}"

_TRIPLE_VARIABLES = ("subject", "predicate", "object")
_TRIPLE_LINE = re.compile(rb"^([^ ]+) ([^ ]+) (.*) \.$", re.MULTILINE)
# The last line of a result may say why rows are missing.
_NOTICE = b"# notice: "
# Most results repeat a few terms very often.
_CACHED_TERMS = 4096


class Row(tuple[Any, ...]):
    """The values of one solution, as `row[0]`, `row["name"]` or `row.name`. An unbound variable is None."""

    _positions: dict[str, int]

    def __getitem__(self, key: Any) -> Any:
        return super().__getitem__(self._positions[key] if isinstance(key, str) else key)

    def __getattribute__(self, name: str) -> Any:
        # Variables come first, because `?count` and `?index` have the names of a tuple's methods.
        position = super().__getattribute__("__dict__").get("_positions", {}).get(name)
        return super().__getattribute__(name) if position is None else self[position]

    def to_dict(self) -> dict[str, Any]:
        """Returns the values by the names of their variables."""
        return dict(zip(self._positions, self))


class Result:
    """The whole result of a query. It can be read any number of times, and by several threads.

    Iterating yields rows of Python values. A graph has the variables `subject`, `predicate` and `object`. ASK has one row with the
    variable `answer`. `bool()` returns that answer, and for other queries whether there is a row.
    """

    def __init__(
        self, variables: Sequence[str], lines: bytes, version: Version | None, answer: bool | None = None
    ) -> None:
        self.variables = tuple(variables)
        """The names of the columns, without `?`."""
        self.version = version
        """The version that was read. A query in a transaction may have none."""
        self.notice: str | None = None
        """Why rows may be missing. It was also given as a `BeamWarning`."""
        self._lines = lines
        self._answer = answer

    def __iter__(self) -> Iterator[Row]:
        return _rows(self.variables, self._each_line(), _value)

    def __len__(self) -> int:
        return self._lines.count(b"\n")

    def __bool__(self) -> bool:
        return bool(self._lines) if self._answer is None else self._answer

    def __repr__(self) -> str:
        content = f"{len(self)} rows of {self.variables}" if self._answer is None else self._answer
        return f"<Result: {content}>"

    def terms(self) -> Iterator[Row]:
        """Yields rows in which every literal is a `Literal`, exactly as it is stored."""
        return _rows(self.variables, self._each_line(), _terms.parse)

    def scalar(self) -> Any:
        """Returns the value of a result with one row and one column. Raises ValueError for any other result."""
        if (len(self), len(self.variables)) != (1, 1):
            raise ValueError(f"the result has {len(self)} rows and {len(self.variables)} columns, not one of each")
        return next(iter(self))[0]

    def to_arrow(self, *, decimals: Decimals = "exact") -> pyarrow.Table:
        """Returns a table whose columns have the types of their values. It needs the extra `arrow`.

        With `decimals="float"`, each decimal becomes the nearest float.
        """
        _require("arrow", "pyarrow")
        from . import _arrow

        return _arrow.table(self.variables, self._lines, _wants_floats(decimals))

    def to_pandas(self, *, decimals: Decimals = "exact") -> pandas.DataFrame:
        """Returns a data frame whose columns have the types of their values. It needs the extra `pandas`.

        With `decimals="float"`, each decimal becomes the nearest float.
        """
        _require("pandas", "pandas", "pyarrow")
        from . import _pandas

        return _pandas.frame(self.variables, self._lines, _wants_floats(decimals))

    def _each_line(self) -> Iterator[bytes]:
        return (line[:-1] for line in io.BytesIO(self._lines))


def _wants_floats(decimals: Decimals) -> bool:
    if decimals not in get_args(Decimals):
        raise ValueError(f"`decimals` is 'exact' or 'float', not {decimals!r}")
    return decimals == "float"


def _require(extra: str, *packages: str) -> None:
    for package in packages:
        try:
            __import__(package)
        except ImportError as error:
            advice = f"pip install {' '.join(packages)}"
            raise ImportError(
                f"to_{extra}() needs {package}, as in the extra `{extra}` of beam-rdf: {advice}"
            ) from error


def read(response: Response) -> Result:
    """Reads a whole response."""
    is_graph = _is_graph(response)
    body = response.read()
    last_line = body.rfind(b"\n", 0, -1) + 1
    if not body.startswith(_NOTICE, last_line):
        return _result_of(response, body, is_graph)

    result = _result_of(response, body[:last_line], is_graph)
    result.notice = _warn_of(body[last_line:])
    return result


def _warn_of(line: bytes) -> str:
    notice = line[len(_NOTICE) :].decode().strip()
    _warnings.warn(notice)
    return notice


def _without_notice(lines: Iterable[bytes]) -> Iterator[bytes]:
    for line in lines:
        if line.startswith(_NOTICE):
            _warn_of(line)
        else:
            yield line


def _result_of(response: Response, body: bytes, is_graph: bool) -> Result:
    named_version = response.headers["Beam-Version"]
    version = _version.parse(named_version) if named_version else None

    if not is_graph and body.strip() in (b"true", b"false"):
        return Result(["answer"], body.strip() + b"\n", version, answer=body.strip() == b"true")
    is_complete = body.endswith(b"\n") or (is_graph and not body)
    if not is_complete:
        raise IncompleteResultError(f"the result from {response.url} ends in the middle of a row")
    if is_graph:
        return Result(_TRIPLE_VARIABLES, _as_table(body), version)
    head, _, lines = body.partition(b"\n")
    return Result(_variables(head), lines, version)


def stream(response: Response) -> Generator[Row]:
    """Yields the rows of a response as they arrive."""
    try:
        lines = _without_notice(response.lines())
        if _is_graph(response):
            yield from _rows(_TRIPLE_VARIABLES, map(_as_table, lines), _value)
            return
        head = next(lines, b"")
        if head in (b"true", b"false"):
            yield from _rows(["answer"], itertools.chain([head], lines), _value)
        else:
            yield from _rows(_variables(head), lines, _value)
    except Broken as failure:
        raise cut_off(failure) from failure
    finally:
        response.close()


def _is_graph(response: Response) -> bool:
    media_type = response.headers.get_content_type()
    if media_type not in (_TABLE, _TRIPLES):
        raise ProtocolError(f"{response.url} answered with {media_type}, which is no result: check the URL")
    return media_type == _TRIPLES


def _as_table(triples: bytes) -> bytes:
    return _TRIPLE_LINE.sub(rb"\1\t\2\t\3", triples)


def _variables(head: bytes) -> list[str]:
    return [name[1:] for name in head.decode().split("\t")] if head else []


def _value(cell: str) -> Any:
    return to_value(_terms.parse(cell))


def _rows(variables: Sequence[str], lines: Iterable[bytes], decode: Callable[[str], Any]) -> Iterator[Row]:
    positions = {name: position for position, name in enumerate(variables)}
    decode = lru_cache(_CACHED_TERMS)(decode)
    for line in lines:
        cells = line.decode().split("\t") if variables else []
        if len(cells) != len(variables):
            raise ProtocolError(f"a row of the result has {len(cells)} columns instead of {len(variables)}")
        row = Row([decode(cell) if cell else None for cell in cells])
        row._positions = positions
        yield row
