"""Converts between literals and Python's values.

A literal becomes a value only if it is valid and the value can hold it. Otherwise it stays a `Literal`.
"""

import base64
import math
import numbers
import re
import sys
from collections.abc import Callable
from datetime import UTC, date, datetime, time, timedelta, timezone
from decimal import Decimal
from functools import partial
from typing import Any

from ._terms import IRI, XSD, BlankNode, Literal, Term, Text, TripleTerm

_DATE = r"([0-9]{4})-([0-9]{2})-([0-9]{2})"
# Python's times end at microseconds, so further digits must be zeros.
_FRACTION = r"(?:\.([0-9]{1,6})0*)?"
_TIME = rf"([0-9]{{2}}):([0-9]{{2}}):([0-9]{{2}}){_FRACTION}(Z|[-+](?:(?:0[0-9]|1[0-3]):[0-5][0-9]|14:00))?"
_DURATION = rf"(-?)P(?=.)(?:([0-9]+)D)?(?:T(?=.)(?:([0-9]+)H)?(?:([0-9]+)M)?(?:([0-9]+){_FRACTION}S)?)?"
_INTEGER = r"[-+]?[0-9]+"
_DECIMAL = r"[-+]?(?:[0-9]+\.?[0-9]*|\.[0-9]+)"
_DOUBLE = rf"{_DECIMAL}(?:[eE][-+]?[0-9]+)?|[-+]?INF|NaN"

# NumPy's units of time. Attoseconds are the finest.
_SECOND = 10**18
_ATTOSECONDS = {
    **{unit: seconds * _SECOND for unit, seconds in {"W": 604_800, "D": 86_400, "h": 3600, "m": 60, "s": 1}.items()},
    **{unit: 1000**power for power, unit in enumerate(["as", "fs", "ps", "ns", "us", "ms"])},
}
_MONTHS = {"Y": 12, "M": 1}

_INTEGER_RANGES: dict[str, tuple[float, float]] = {
    "integer": (-math.inf, math.inf),
    "nonNegativeInteger": (0, math.inf),
    "positiveInteger": (1, math.inf),
    "nonPositiveInteger": (-math.inf, 0),
    "negativeInteger": (-math.inf, -1),
    "long": (-(2**63), 2**63 - 1),
    "int": (-(2**31), 2**31 - 1),
    "short": (-(2**15), 2**15 - 1),
    "byte": (-(2**7), 2**7 - 1),
    "unsignedLong": (0, 2**64 - 1),
    "unsignedInt": (0, 2**32 - 1),
    "unsignedShort": (0, 2**16 - 1),
    "unsignedByte": (0, 2**8 - 1),
}


def to_value(term: Term) -> Any:
    """Returns the Python value of a literal that has one, and any other term as it is."""
    if not isinstance(term, Literal):
        return term
    if term.datatype == XSD + "string":
        return term.text
    if term.datatype not in _READERS:
        return term

    syntax, read = _READERS[term.datatype]
    match = syntax.fullmatch(term.text)
    try:
        return term if match is None else read(match)
    except (ValueError, OverflowError):
        return term


def has_values(datatype: str) -> bool:
    """Whether literals of a datatype can become something else than text."""
    return datatype in _READERS


def _integer(least: float, most: float, match: re.Match[str]) -> int:
    # `int` refuses a text of more than 4,300 digits.
    value = int(Decimal(match[0]))
    if not least <= value <= most:
        raise ValueError("out of the range of the datatype")
    return value


def _datetime(match: re.Match[str]) -> datetime:
    day = date(int(match[1]), int(match[2]), int(match[3]))
    hour, minute, second, fraction, zone = match.groups()[3:]
    is_end_of_day = (hour, minute, second) == ("24", "00", "00") and not int(fraction or 0)
    if is_end_of_day:
        return datetime.combine(day + timedelta(days=1), _time("00", "00", "00", "", zone))
    return datetime.combine(day, _time(hour, minute, second, fraction, zone))


def _time(hour: str, minute: str, second: str, fraction: str | None, zone: str | None) -> time:
    return time(int(hour), int(minute), int(second), _microseconds(fraction), _zone(zone))


def _microseconds(fraction: str | None) -> int:
    return int((fraction or "").ljust(6, "0"))


def _zone(text: str | None) -> timezone | None:
    if text is None:
        return None
    if text == "Z":
        return UTC
    offset = timedelta(hours=int(text[1:3]), minutes=int(text[4:]))
    return timezone(-offset if text[0] == "-" else offset)


def _duration(match: re.Match[str]) -> timedelta:
    days, hours, minutes, seconds = (int(part or 0) for part in match.groups()[1:5])
    length = timedelta(days=days, hours=hours, minutes=minutes, seconds=seconds, microseconds=_microseconds(match[6]))
    return -length if match[1] else length


_SYNTAXES: dict[str, tuple[str, Callable[[re.Match[str]], Any]]] = {
    **{name: (_INTEGER, partial(_integer, *bounds)) for name, bounds in _INTEGER_RANGES.items()},
    "decimal": (_DECIMAL, lambda match: Decimal(match[0])),
    "double": (_DOUBLE, lambda match: float(match[0])),
    "float": (_DOUBLE, lambda match: float(match[0])),
    "boolean": ("true|false|1|0", lambda match: match[0] in ("true", "1")),
    "date": (_DATE, lambda match: date(*map(int, match.groups()))),
    "dateTime": (f"{_DATE}T{_TIME}", _datetime),
    "dateTimeStamp": (f"(?=.*(?:Z|[-+]..:..)$){_DATE}T{_TIME}", _datetime),
    "time": (_TIME, lambda match: _time(*match.groups())),
    "dayTimeDuration": (_DURATION, _duration),
    "base64Binary": ("[A-Za-z0-9+/= ]*", lambda match: base64.b64decode(match[0].replace(" ", ""), validate=True)),
    "hexBinary": ("[0-9A-Fa-f]*", lambda match: bytes.fromhex(match[0])),
}
_READERS = {XSD + name: (re.compile(syntax), read) for name, (syntax, read) in _SYNTAXES.items()}


def is_integer_type(datatype: str) -> bool:
    """Whether a datatype is xsd:integer or one of its subtypes."""
    return datatype.startswith(XSD) and datatype.removeprefix(XSD) in _INTEGER_RANGES


def is_missing(value: object) -> bool:
    """Whether a value is None, NaN, NaT or pandas' NA."""
    if value is None or isinstance(value, (str, int)):
        return value is None
    if isinstance(value, float):
        return math.isnan(value)
    numpy: Any = sys.modules.get("numpy")
    if numpy is not None and isinstance(value, (numpy.floating, numpy.datetime64, numpy.timedelta64)):
        return bool(numpy.isnan(value))
    pandas: Any = sys.modules.get("pandas")
    return pandas is not None and (value is pandas.NA or value is pandas.NaT)


def to_term(value: object) -> Term:
    """Returns the term for a Python value, a scalar of NumPy or a term of rdflib. Raises TypeError for anything else."""
    if isinstance(value, (IRI, BlankNode, Literal)):
        return value
    if isinstance(value, Text):
        return value.literal
    if isinstance(value, TripleTerm):
        return TripleTerm(to_term(value.subject), to_term(value.predicate), to_term(value.object))

    # A program that has such values has imported their package.
    rdflib: Any = sys.modules.get("rdflib.term")
    if rdflib is not None and isinstance(value, rdflib.Node):
        return _from_rdflib(rdflib, value)
    numpy: Any = sys.modules.get("numpy")
    if numpy is not None and isinstance(value, numpy.generic):
        return _from_numpy(numpy, value)
    pandas: Any = sys.modules.get("pandas")
    if pandas is not None and isinstance(value, pandas.Timedelta):
        return _from_numpy(numpy, value.to_timedelta64())

    if isinstance(value, str):
        return Literal(value)
    text, datatype = _lexical_form(value)
    return Literal(text, XSD + datatype)


def _from_rdflib(rdflib: Any, node: Any) -> Term:
    if isinstance(node, rdflib.URIRef):
        return IRI(node)
    if isinstance(node, rdflib.BNode):
        return BlankNode(f"_:{node}")
    if isinstance(node, rdflib.Literal):
        return Literal(str(node), str(node.datatype or XSD + "string"), node.language)
    raise TypeError(f"rdflib's {type(node).__name__} is not an RDF term")


def _from_numpy(numpy: Any, scalar: Any) -> Term:
    # `item` returns a plain number for a time that Python's types cannot hold.
    if isinstance(scalar, (numpy.timedelta64, numpy.datetime64)):
        if numpy.isnat(scalar):
            raise ValueError("NaT cannot be an RDF term")
        unit, step = numpy.datetime_data(scalar.dtype)
        if isinstance(scalar, numpy.timedelta64):
            return _numpy_duration(int(scalar.astype("int64")) * step, unit)
        if unit in ("Y", "M", "W", "D"):
            return Literal(clock_text(str(numpy.datetime_as_string(scalar, "D"))), XSD + "date")
        text = numpy.datetime_as_string(scalar, "s" if unit in ("h", "m") else unit)
        return Literal(clock_text(str(text)), XSD + "dateTime")

    if isinstance(scalar, numpy.floating):
        if float(scalar) != scalar and not numpy.isnan(scalar):
            raise ValueError(f"xsd:double cannot hold {scalar!r}: bind a float or a Decimal")
        return to_term(float(scalar))
    if isinstance(scalar, numpy.complexfloating):
        return to_term(complex(scalar))
    return to_term(scalar.item())


def _numpy_duration(count: int, unit: str) -> Literal:
    if unit in _ATTOSECONDS:
        return Literal(_duration_text(count * _ATTOSECONDS[unit]), XSD + "dayTimeDuration")
    if unit not in _MONTHS:
        raise ValueError("a timedelta64 without a unit cannot be an RDF term")
    years, months = divmod(abs(count) * _MONTHS[unit], 12)
    amounts = (f"{years}Y" if years else "") + (f"{months}M" if months or not years else "")
    return Literal(f"{'-' if count < 0 else ''}P{amounts}", XSD + "yearMonthDuration")


def _lexical_form(value: object) -> tuple[str, str]:
    if isinstance(value, bool):
        return str(value).lower(), "boolean"
    if isinstance(value, numbers.Integral):
        return format(Decimal(int(value)), "f"), "integer"
    if isinstance(value, float):
        text = repr(float(value))
        return {"nan": "NaN", "inf": "INF", "-inf": "-INF"}.get(text, text), "double"
    if isinstance(value, Decimal):
        if not value.is_finite():
            raise ValueError(f"xsd:decimal has no {value}: bind a float")
        return format(value, "f"), "decimal"
    if isinstance(value, datetime):
        return clock_text(_with_valid_zone(value).isoformat()), "dateTime"
    if isinstance(value, date):
        return value.isoformat(), "date"
    if isinstance(value, time):
        if not _has_valid_zone(value):
            raise ValueError(f"xsd:time has only zones of whole minutes, up to 14 hours, so it cannot hold {value}")
        return clock_text(value.isoformat()), "time"
    if isinstance(value, timedelta):
        return _duration_text(value // timedelta(microseconds=1) * _ATTOSECONDS["us"]), "dayTimeDuration"
    if isinstance(value, (bytes, bytearray)):
        return base64.b64encode(value).decode(), "base64Binary"
    raise TypeError(f"{value!r} cannot be an RDF term: bind a str, a number, a date, an IRI or a Literal")


def _with_valid_zone(value: datetime) -> datetime:
    # pandas' NaT claims to be a datetime.
    if value.isoformat() == "NaT":
        raise ValueError("NaT cannot be an RDF term")
    return value if _has_valid_zone(value) else value.astimezone(UTC)


def _has_valid_zone(value: datetime | time) -> bool:
    """XSD has only zones of whole minutes, up to 14 hours."""
    offset = value.utcoffset() or timedelta()
    return abs(offset) <= timedelta(hours=14) and not offset % timedelta(minutes=1)


def clock_text(iso_text: str) -> str:
    """The canonical form of XSD: four digits in a negative year, no zeros at the end of the fraction, and Z for UTC."""
    text = re.sub(r"^-([0-9]+)", lambda year: f"-{year[1]:0>4}", iso_text)
    return re.sub(r"\.[0-9]+", lambda fraction: fraction[0].rstrip("0").rstrip("."), text).replace("+00:00", "Z")


def _duration_text(attoseconds: int) -> str:
    seconds, fraction = divmod(abs(attoseconds), _SECOND)
    minutes, seconds = divmod(seconds, 60)
    hours, minutes = divmod(minutes, 60)
    whole_days, hours = divmod(hours, 24)
    exact_seconds = f"{seconds}.{fraction:018}".rstrip("0").rstrip(".")

    days = f"{whole_days}D" if whole_days else ""
    parts = [(str(hours), "H"), (str(minutes), "M"), (exact_seconds, "S")]
    clock = "".join(amount + unit for amount, unit in parts if amount != "0")
    sign = "-" if attoseconds < 0 else ""
    return f"{sign}P{days}T{clock}" if clock else f"{sign}P{days or 'T0S'}"
