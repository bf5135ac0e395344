//! Functions of dates, times and durations.

use super::plain;
use crate::Name::Keyword;
use crate::Volatility::Stable;
use crate::budget::{Context, Error, OrTypeError};
use crate::function::Function;
use crate::values::{Cell, Duration, Exact, Moment, Number, Value};
use oxsdatatypes::{DayTimeDuration, Decimal, TimezoneOffset};

pub static FUNCTIONS: &[Function] = &[
    plain(Keyword("NOW"), 0..=0, NOW, now).with_volatility(Stable),
    plain(iri!(fn: "current-dateTime"), 0..=0, NOW, now).with_volatility(Stable),
    plain(Keyword("YEAR"), 1..=1, PART, year),
    plain(Keyword("MONTH"), 1..=1, PART, month),
    plain(Keyword("DAY"), 1..=1, PART, day),
    plain(Keyword("HOURS"), 1..=1, PART, hours),
    plain(Keyword("MINUTES"), 1..=1, PART, minutes),
    plain(Keyword("SECONDS"), 1..=1, PART, seconds),
    plain(iri!(fn: "year-from-dateTime"), 1..=1, SAME, year),
    plain(iri!(fn: "month-from-dateTime"), 1..=1, SAME, month),
    plain(iri!(fn: "day-from-dateTime"), 1..=1, SAME, day),
    plain(iri!(fn: "hours-from-dateTime"), 1..=1, SAME, hours),
    plain(iri!(fn: "minutes-from-dateTime"), 1..=1, SAME, minutes),
    plain(iri!(fn: "seconds-from-dateTime"), 1..=1, SAME, seconds),
    plain(iri!(fn: "year-from-date"), 1..=1, SAME, year),
    plain(iri!(fn: "month-from-date"), 1..=1, SAME, month),
    plain(iri!(fn: "day-from-date"), 1..=1, SAME, day),
    plain(iri!(fn: "hours-from-time"), 1..=1, SAME, hours),
    plain(iri!(fn: "minutes-from-time"), 1..=1, SAME, minutes),
    plain(iri!(fn: "seconds-from-time"), 1..=1, SAME, seconds),
    plain(iri!(fn: "years-from-duration"), 1..=1, OF_DURATION, |a, _| {
        Ok(Cell::Integer(duration(&a[0])?.years()))
    }),
    plain(iri!(fn: "months-from-duration"), 1..=1, OF_DURATION, |a, _| {
        Ok(Cell::Integer(duration(&a[0])?.months()))
    }),
    plain(iri!(fn: "days-from-duration"), 1..=1, OF_DURATION, |a, _| {
        Ok(Cell::Integer(duration(&a[0])?.days()))
    }),
    plain(iri!(fn: "hours-from-duration"), 1..=1, OF_DURATION, |a, _| {
        Ok(Cell::Integer(duration(&a[0])?.hours()))
    }),
    plain(iri!(fn: "minutes-from-duration"), 1..=1, OF_DURATION, |a, _| {
        Ok(Cell::Integer(duration(&a[0])?.minutes()))
    }),
    plain(iri!(fn: "seconds-from-duration"), 1..=1, OF_DURATION, |a, _| {
        decimal(duration(&a[0])?.seconds())
    }),
    plain(
        Keyword("TZ"),
        1..=1,
        "the time zone as a text, which is empty if there is none",
        |a, _| Ok(moment(&a[0])?.zone().map_or_else(String::new, |zone| zone.to_string()).into()),
    ),
    plain(Keyword("TIMEZONE"), 1..=1, ZONE, zone),
    plain(iri!(fn: "timezone-from-dateTime"), 1..=1, ZONE, zone),
    plain(iri!(fn: "timezone-from-date"), 1..=1, ZONE, zone),
    plain(iri!(fn: "timezone-from-time"), 1..=1, ZONE, zone),
    plain(iri!(fn: "implicit-timezone"), 0..=0, "`PT0S`, which is UTC", |_, _| {
        Ok(Value::Duration(Duration::of_zone(TimezoneOffset::UTC)).into())
    }),
    plain(Keyword("ADJUST"), 2..=2, ADJUST, adjust),
    plain(iri!(fn: "adjust-dateTime-to-timezone"), 1..=2, ADJUST_OR_UTC, adjust),
    plain(iri!(fn: "adjust-date-to-timezone"), 1..=2, ADJUST_OR_UTC, adjust),
    plain(iri!(fn: "adjust-time-to-timezone"), 1..=2, ADJUST_OR_UTC, adjust),
    plain(iri!(fn: "dateTime"), 2..=2, "the dateTime of a date and a time", |a, _| {
        Ok(Value::Moment(moment(&a[0])?.at(moment(&a[1])?).or_type_error()?).into())
    }),
];

const NOW: &str = "the time at which the query started, in UTC";
const PART: &str = "that part of any date or time that has it";
const SAME: &str = "the same as the keyword for that part";
const OF_DURATION: &str = "that part of a duration in its canonical form";
const ZONE: &str = "the time zone as a duration";
const ADJUST: &str =
    "the dateTime, date or time in the zone that a duration gives; `\"\"` removes the zone";
const ADJUST_OR_UTC: &str = "the same as `ADJUST`; the default zone is UTC";

fn now<'a>(_: &[Cell<'a>], cx: &dyn Context) -> Result<Cell<'a>, Error> {
    let epoch = Moment::parse("dateTime", "1970-01-01T00:00:00Z").expect("it is a dateTime");
    let since = DayTimeDuration::try_from(cx.now()).ok();
    let now = since.and_then(|since| epoch.plus(Duration::of_seconds(since.as_seconds())));
    Ok(Value::Moment(
        now.ok_or_else(|| Error::Refused("the clock of this node is out of range".into()))?,
    )
    .into())
}

fn year<'a>(arguments: &[Cell<'a>], _: &dyn Context) -> Result<Cell<'a>, Error> {
    integer(moment(&arguments[0])?.year())
}

fn month<'a>(arguments: &[Cell<'a>], _: &dyn Context) -> Result<Cell<'a>, Error> {
    integer(moment(&arguments[0])?.month())
}

fn day<'a>(arguments: &[Cell<'a>], _: &dyn Context) -> Result<Cell<'a>, Error> {
    integer(moment(&arguments[0])?.day())
}

fn hours<'a>(arguments: &[Cell<'a>], _: &dyn Context) -> Result<Cell<'a>, Error> {
    integer(moment(&arguments[0])?.clock().map(|(hours, _, _)| hours))
}

fn minutes<'a>(arguments: &[Cell<'a>], _: &dyn Context) -> Result<Cell<'a>, Error> {
    integer(moment(&arguments[0])?.clock().map(|(_, minutes, _)| minutes))
}

fn seconds<'a>(arguments: &[Cell<'a>], _: &dyn Context) -> Result<Cell<'a>, Error> {
    let (_, _, seconds) = moment(&arguments[0])?.clock().or_type_error()?;
    decimal(seconds)
}

fn zone<'a>(arguments: &[Cell<'a>], _: &dyn Context) -> Result<Cell<'a>, Error> {
    Ok(Value::Duration(Duration::of_zone(moment(&arguments[0])?.zone().or_type_error()?)).into())
}

fn adjust<'a>(arguments: &[Cell<'a>], _: &dyn Context) -> Result<Cell<'a>, Error> {
    let zone = match arguments.get(1) {
        None => Some(TimezoneOffset::UTC),
        // SPARQL has no empty sequence, with which XPath asks for no zone.
        Some(zone) if zone.simple() == Some("") => None,
        Some(zone) => Some(duration(zone)?.to_zone().or_type_error()?),
    };
    Ok(Value::Moment(moment(&arguments[0])?.adjusted(zone).or_type_error()?).into())
}

fn moment(cell: &Cell<'_>) -> Result<Moment, Error> {
    if let Some(Value::Moment(moment)) = cell.value().as_deref() {
        Ok(*moment)
    } else {
        Err(Error::Type)
    }
}

fn duration(cell: &Cell<'_>) -> Result<Duration, Error> {
    if let Some(Value::Duration(duration)) = cell.value().as_deref() {
        Ok(*duration)
    } else {
        Err(Error::Type)
    }
}

fn integer<'a>(part: Option<impl Into<i64>>) -> Result<Cell<'a>, Error> {
    Ok(Cell::Integer(part.or_type_error()?.into()))
}

fn decimal<'a>(seconds: Decimal) -> Result<Cell<'a>, Error> {
    Ok(Number::Decimal(Exact::decimal(&seconds.to_string()).or_type_error()?).into())
}
