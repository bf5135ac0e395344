//! Dates, times and durations, and their arithmetic (XPath Functions 3.1, sections 8 and 9).
//!
//! A missing time zone counts as UTC, which is the implicit zone of XPath. Only a date without a
//! zone is compared as XML Schema says: there is no result if it depends on the zone.
//!
//! A date is compared with a dateTime as its first instant. If only the dateTime has a zone, they
//! have no order while the dateTime may fall on that day in some zone. The W3C's test `date-3`
//! demands that.

use super::number::{Exact, Number};
use oxsdatatypes as xsd;
use oxsdatatypes::{Decimal, TimezoneOffset};
use std::cmp::Ordering;
use std::fmt;

/// A point or a period on the time line, or one that recurs.
#[derive(Clone, Copy, Debug)]
pub enum Moment {
    DateTime(xsd::DateTime),
    Date(xsd::Date),
    Time(xsd::Time),
    Year(xsd::GYear),
    YearMonth(xsd::GYearMonth),
    MonthDay(xsd::GMonthDay),
    Month(xsd::GMonth),
    Day(xsd::GDay),
}

/// Calls the same method of whichever value it is.
macro_rules! each {
    ($moment:expr, $value:ident => $result:expr) => {
        match $moment {
            Moment::DateTime($value) => $result,
            Moment::Date($value) => $result,
            Moment::Time($value) => $result,
            Moment::Year($value) => $result,
            Moment::YearMonth($value) => $result,
            Moment::MonthDay($value) => $result,
            Moment::Month($value) => $result,
            Moment::Day($value) => $result,
        }
    };
}

impl Moment {
    /// A literal of one of XML Schema's datatypes, which is named without its namespace.
    pub fn parse(datatype: &str, lexical: &str) -> Option<Self> {
        Some(match datatype {
            "dateTime" | "dateTimeStamp" => Moment::DateTime(lexical.parse().ok()?),
            "date" => Moment::Date(lexical.parse().ok()?),
            "time" => Moment::Time(lexical.parse().ok()?),
            "gYear" => Moment::Year(lexical.parse().ok()?),
            "gYearMonth" => Moment::YearMonth(lexical.parse().ok()?),
            "gMonthDay" => {
                // The library's parser refuses February 29, so the text is read as a date of a leap
                // year.
                let date: xsd::Date =
                    format!("1972-{}", lexical.strip_prefix("--")?).parse().ok()?;
                Moment::MonthDay(date.into())
            }
            "gMonth" => Moment::Month(lexical.parse().ok()?),
            "gDay" => Moment::Day(lexical.parse().ok()?),
            _ => return None,
        })
    }

    /// The name of the datatype, without the namespace of XML Schema.
    pub fn datatype(&self) -> &'static str {
        match self {
            Moment::DateTime(_) => "dateTime",
            Moment::Date(_) => "date",
            Moment::Time(_) => "time",
            Moment::Year(_) => "gYear",
            Moment::YearMonth(_) => "gYearMonth",
            Moment::MonthDay(_) => "gMonthDay",
            Moment::Month(_) => "gMonth",
            Moment::Day(_) => "gDay",
        }
    }

    /// Converts to another datatype, as XPath's casts do.
    pub fn cast(self, datatype: &str) -> Option<Self> {
        if self.datatype() == datatype {
            return Some(self);
        }
        Some(match (datatype, self) {
            ("dateTime", Moment::Date(d)) => Moment::DateTime(d.try_into().ok()?),
            ("date", Moment::DateTime(t)) => Moment::Date(t.try_into().ok()?),
            ("time", Moment::DateTime(t)) => Moment::Time(t.into()),
            ("gYear", Moment::DateTime(t)) => Moment::Year(t.try_into().ok()?),
            ("gYear", Moment::Date(d)) => Moment::Year(d.try_into().ok()?),
            ("gYearMonth", Moment::DateTime(t)) => Moment::YearMonth(t.try_into().ok()?),
            ("gYearMonth", Moment::Date(d)) => Moment::YearMonth(d.into()),
            ("gMonthDay", Moment::DateTime(t)) => Moment::MonthDay(t.into()),
            ("gMonthDay", Moment::Date(d)) => Moment::MonthDay(d.into()),
            ("gMonth", Moment::DateTime(t)) => Moment::Month(t.into()),
            ("gMonth", Moment::Date(d)) => Moment::Month(d.into()),
            ("gDay", Moment::DateTime(t)) => Moment::Day(t.into()),
            ("gDay", Moment::Date(d)) => Moment::Day(d.into()),
            _ => return None,
        })
    }

    /// `None` for different datatypes, except for a date and a dateTime, and where the order of a
    /// date depends on a missing time zone.
    pub fn compare(&self, other: &Self) -> Option<Ordering> {
        match (self, other) {
            (Moment::Date(a), Moment::Date(b)) => a.partial_cmp(b),
            (Moment::Date(date), Moment::DateTime(instant)) => compare_date(*date, *instant),
            (Moment::DateTime(instant), Moment::Date(date)) => {
                compare_date(*date, *instant).map(Ordering::reverse)
            }
            _ => (self.datatype() == other.datatype()).then(|| self.place().cmp(&other.place())),
        }
    }

    /// The place on the time line, in units of 10⁻¹⁸ seconds. A missing zone counts as UTC.
    pub fn place(&self) -> i128 {
        let bytes: [u8; 18] = each!(self, value => value.to_be_bytes());
        place(bytes.first_chunk().expect("it has 18 bytes"))
    }

    pub fn year(&self) -> Option<i64> {
        match self {
            Moment::DateTime(t) => Some(t.year()),
            Moment::Date(d) => Some(d.year()),
            Moment::Year(y) => Some(y.year()),
            Moment::YearMonth(m) => Some(m.year()),
            _ => None,
        }
    }

    pub fn month(&self) -> Option<u8> {
        match self {
            Moment::DateTime(t) => Some(t.month()),
            Moment::Date(d) => Some(d.month()),
            Moment::YearMonth(m) => Some(m.month()),
            Moment::MonthDay(d) => Some(d.month()),
            Moment::Month(m) => Some(m.month()),
            _ => None,
        }
    }

    pub fn day(&self) -> Option<u8> {
        match self {
            Moment::DateTime(t) => Some(t.day()),
            Moment::Date(d) => Some(d.day()),
            Moment::MonthDay(d) => Some(d.day()),
            Moment::Day(d) => Some(d.day()),
            _ => None,
        }
    }

    /// Hours, minutes and seconds.
    pub fn clock(&self) -> Option<(u8, u8, Decimal)> {
        match self {
            Moment::DateTime(t) => Some((t.hour(), t.minute(), t.second())),
            Moment::Time(t) => Some((t.hour(), t.minute(), t.second())),
            _ => None,
        }
    }

    pub fn zone(&self) -> Option<TimezoneOffset> {
        each!(self, value => value.timezone_offset())
    }

    /// The moment after a duration: months are added first, then seconds.
    pub fn plus(self, duration: Duration) -> Option<Self> {
        let after = |start: xsd::DateTime| {
            // In two steps, because the library counts the days of both one month at a time.
            let months = xsd::YearMonthDuration::new(duration.months);
            start
                .checked_add_year_month_duration(months)?
                .checked_add_day_time_duration(duration.day_time())
        };
        Some(match self {
            Moment::DateTime(t) => Moment::DateTime(after(t)?),
            Moment::Date(d) => Moment::Date(after(d.try_into().ok()?)?.try_into().ok()?),
            Moment::Time(t) if duration.months == 0 => {
                Moment::Time(t.checked_add_day_time_duration(duration.day_time())?)
            }
            _ => return None,
        })
    }

    /// The time between two moments of the same datatype.
    pub fn since(self, earlier: Self) -> Option<Duration> {
        let between = match (self.with_zone()?, earlier.with_zone()?) {
            (Moment::DateTime(a), Moment::DateTime(b)) => a.checked_sub(b),
            (Moment::Date(a), Moment::Date(b)) => a.checked_sub(b),
            (Moment::Time(a), Moment::Time(b)) => a.checked_sub(b),
            _ => None,
        };
        Some(Duration::of_seconds(between?.as_seconds()))
    }

    /// The same in UTC, if it has no time zone.
    fn with_zone(self) -> Option<Self> {
        if self.zone().is_some() { Some(self) } else { self.adjusted(Some(TimezoneOffset::UTC)) }
    }

    /// The same dateTime, date or time in another zone. If it has no zone or gets none, its local
    /// time stays.
    pub fn adjusted(self, zone: Option<TimezoneOffset>) -> Option<Self> {
        Some(match self {
            Moment::DateTime(t) => Moment::DateTime(t.adjust(zone)?),
            Moment::Date(d) => Moment::Date(d.adjust(zone)?),
            // A time is kept as an instant of one fixed day. Reading its text again returns it to
            // that day.
            Moment::Time(t) => Moment::Time(t.adjust(zone)?.to_string().parse().ok()?),
            _ => return None,
        })
    }

    /// The dateTime of this date and a time. `None` if they have different zones.
    pub fn at(self, time: Self) -> Option<Self> {
        let (Moment::Date(_), Moment::Time(_)) = (self, time) else { return None };
        let zone = match (self.zone(), time.zone()) {
            (Some(a), Some(b)) if a != b => return None,
            (a, b) => a.or(b),
        };
        Self::parse("dateTime", &format!("{}T{}", self.adjusted(None)?, time.adjusted(None)?))?
            .adjusted(zone)
    }
}

fn compare_date(date: xsd::Date, instant: xsd::DateTime) -> Option<Ordering> {
    let start = xsd::DateTime::try_from(date).ok()?;
    let order = start.partial_cmp(&instant)?;
    if order == Ordering::Less
        && date.timezone_offset().is_none()
        && instant.timezone_offset().is_some()
    {
        let end = start.checked_add_day_time_duration(xsd::DayTimeDuration::new(DAY_SECONDS))?;
        return (end < instant).then_some(order);
    }
    Some(order)
}

impl fmt::Display for Moment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        each!(self, value => write!(f, "{value}"))
    }
}

/// The units of the library's decimals: 10⁻¹⁸.
fn place(bytes: &[u8; 16]) -> i128 {
    i128::from_be_bytes(*bytes)
}

/// A duration: months and seconds, which can't be converted to one another.
#[derive(Clone, Copy, Debug)]
pub struct Duration {
    kind: Kind,
    months: i64,
    seconds: Decimal,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Any,
    YearMonth,
    DayTime,
}

const DAY_SECONDS: i64 = 86_400;

/// A second in the units of the library's decimals.
const SECOND: i128 = 10i128.pow(18);

/// The seconds of a mean month, by which durations are sorted.
const MONTH_SECONDS: i64 = 2_629_746;

impl Duration {
    /// A literal of one of XML Schema's datatypes, which is named without its namespace.
    pub fn parse(datatype: &str, lexical: &str) -> Option<Self> {
        Some(match datatype {
            "duration" => {
                let bytes = lexical.parse::<xsd::Duration>().ok()?.to_be_bytes();
                let (months, seconds) = bytes.split_first_chunk().expect("it has 24 bytes");
                let seconds = seconds.first_chunk().expect("16 remain");
                Self {
                    kind: Kind::Any,
                    months: i64::from_be_bytes(*months),
                    seconds: Decimal::from_be_bytes(*seconds),
                }
            }
            "yearMonthDuration" => {
                let months = lexical.parse::<xsd::YearMonthDuration>().ok()?.to_be_bytes();
                Self {
                    kind: Kind::YearMonth,
                    months: i64::from_be_bytes(months),
                    seconds: Decimal::default(),
                }
            }
            "dayTimeDuration" => {
                Self::of_seconds(lexical.parse::<xsd::DayTimeDuration>().ok()?.as_seconds())
            }
            _ => return None,
        })
    }

    /// An `xsd:dayTimeDuration`.
    pub fn of_seconds(seconds: Decimal) -> Self {
        Self { kind: Kind::DayTime, months: 0, seconds }
    }

    /// The offset of a time zone.
    pub fn of_zone(zone: TimezoneOffset) -> Self {
        Self::of_seconds(xsd::DayTimeDuration::from(zone).as_seconds())
    }

    /// The name of the datatype, without the namespace of XML Schema.
    pub fn datatype(&self) -> &'static str {
        match self.kind {
            Kind::Any => "duration",
            Kind::YearMonth => "yearMonthDuration",
            Kind::DayTime => "dayTimeDuration",
        }
    }

    /// Converts to another datatype, as XPath's casts do: what it does not have is dropped.
    pub fn cast(self, datatype: &str) -> Option<Self> {
        Some(match datatype {
            "duration" => Self { kind: Kind::Any, ..self },
            "yearMonthDuration" => {
                Self { kind: Kind::YearMonth, seconds: Decimal::default(), ..self }
            }
            "dayTimeDuration" => Self::of_seconds(self.seconds),
            _ => return None,
        })
    }

    /// The time zone with this offset: whole minutes, up to 14 hours.
    pub fn to_zone(self) -> Option<TimezoneOffset> {
        let (months, seconds) = self.parts();
        if months != 0 || seconds % (60 * SECOND) != 0 {
            return None;
        }
        TimezoneOffset::new(i16::try_from(seconds / (60 * SECOND)).ok()?).ok()
    }

    /// All months, and all seconds in units of 10⁻¹⁸.
    pub fn parts(&self) -> (i64, i128) {
        (self.months, place(&self.seconds.to_be_bytes()))
    }

    /// The years of the canonical form. This and the following parts are negative in a negative
    /// duration.
    pub fn years(&self) -> i64 {
        self.months / 12
    }

    pub fn months(&self) -> i64 {
        self.months % 12
    }

    pub fn days(&self) -> i64 {
        (self.parts().1 / SECOND / i128::from(DAY_SECONDS)) as i64
    }

    pub fn hours(&self) -> i64 {
        (self.parts().1 / SECOND / 3600 % 24) as i64
    }

    pub fn minutes(&self) -> i64 {
        (self.parts().1 / SECOND / 60 % 60) as i64
    }

    pub fn seconds(&self) -> Decimal {
        Decimal::from_be_bytes((self.parts().1 % (60 * SECOND)).to_be_bytes())
    }

    fn day_time(&self) -> xsd::DayTimeDuration {
        xsd::DayTimeDuration::new(self.seconds)
    }

    /// `None` where it depends on the length of the months.
    pub fn compare(&self, other: &Self) -> Option<Ordering> {
        if self.months == other.months {
            return self.seconds.partial_cmp(&other.seconds);
        }
        if self.seconds == other.seconds {
            return Some(self.months.cmp(&other.months));
        }
        // XML Schema 1.1, part 2, 3.3.6: the order of the sums with these four.
        let starts = [
            "1696-09-01T00:00:00Z",
            "1697-02-01T00:00:00Z",
            "1903-03-01T00:00:00Z",
            "1903-07-01T00:00:00Z",
        ];
        let mut orders = starts.into_iter().map(|start| {
            let start = Moment::DateTime(start.parse().expect("a dateTime"));
            start.plus(*self)?.compare(&start.plus(*other)?)
        });
        let first = orders.next()??;
        orders.all(|order| order == Some(first)).then_some(first)
    }

    /// Equal durations have the same months and the same seconds.
    pub fn equals(&self, other: &Self) -> bool {
        self.months == other.months && self.seconds == other.seconds
    }

    /// A length in units of 10⁻¹⁸ seconds, with months of mean length.
    pub fn place(&self) -> i128 {
        let months = Decimal::from(self.months).checked_mul(MONTH_SECONDS);
        let all = months.and_then(|months| months.checked_add(self.seconds));
        let beyond = if self.months < 0 { Decimal::MIN } else { Decimal::MAX };
        place(&all.unwrap_or(beyond).to_be_bytes())
    }

    /// `None` if months and seconds would have different signs, which can't be written.
    fn new(kind: Kind, months: i64, seconds: Decimal) -> Option<Self> {
        let zero = Decimal::default();
        let mixed = (months > 0 && seconds < zero) || (months < 0 && seconds > zero);
        (!mixed).then_some(Self { kind, months, seconds })
    }

    pub fn plus(self, other: Self) -> Option<Self> {
        let kind = if self.kind == other.kind { self.kind } else { Kind::Any };
        Self::new(
            kind,
            self.months.checked_add(other.months)?,
            self.seconds.checked_add(other.seconds)?,
        )
    }

    pub fn negative(self) -> Option<Self> {
        Some(Self {
            months: self.months.checked_neg()?,
            seconds: self.seconds.checked_neg()?,
            ..self
        })
    }

    /// Months are rounded to whole ones. Only the two datatypes of XPath can be multiplied.
    pub fn times(self, factor: &Number) -> Option<Self> {
        self.scaled(|length| length.times(&factor.to_exact()?))
    }

    /// As [`Duration::times`].
    pub fn over(self, divisor: &Number) -> Option<Self> {
        self.scaled(|length| length.over(&divisor.to_exact()?))
    }

    fn scaled(self, scale: impl Fn(&Exact) -> Option<Exact>) -> Option<Self> {
        match self.kind {
            Kind::Any => None,
            Kind::YearMonth => {
                let months = scale(&self.length()?)?.rounded().to_integer()?;
                Some(Self { months, ..self })
            }
            Kind::DayTime => Some(Self { seconds: decimal(&scale(&self.length()?)?)?, ..self }),
        }
    }

    /// How often another duration of the same datatype fits into this one.
    pub fn ratio(self, other: Self) -> Option<Number> {
        if self.kind != other.kind {
            return None;
        }
        Some(Number::Decimal(self.length()?.over(&other.length()?)?))
    }

    /// Months or seconds.
    fn length(&self) -> Option<Exact> {
        match self.kind {
            Kind::Any => None,
            Kind::YearMonth => Exact::parse(&self.months.to_string()),
            Kind::DayTime => Exact::decimal(&self.seconds.to_string()),
        }
    }
}

/// The library's decimal, which has 18 digits after the point.
fn decimal(number: &Exact) -> Option<Decimal> {
    let text = number.to_string();
    let end = text.find('.').map_or(text.len(), |point| text.len().min(point + 19));
    text[..end].parse().ok()
}

impl fmt::Display for Duration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.kind {
            Kind::YearMonth => write!(f, "{}", xsd::YearMonthDuration::new(self.months)),
            Kind::DayTime => write!(f, "{}", self.day_time()),
            Kind::Any => write!(
                f,
                "{}",
                xsd::Duration::new(self.months, self.seconds).map_err(|_| fmt::Error)?
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn moment(datatype: &str, lexical: &str) -> Moment {
        Moment::parse(datatype, lexical).unwrap_or_else(|| panic!("{lexical}"))
    }

    fn duration(lexical: &str) -> Duration {
        Duration::parse("duration", lexical).unwrap_or_else(|| panic!("{lexical}"))
    }

    fn after(datatype: &str, lexical: &str, length: &str) -> String {
        moment(datatype, lexical).plus(duration(length)).unwrap().to_string()
    }

    #[test]
    fn months_are_added_before_days() {
        assert_eq!(after("dateTime", "2024-01-31T10:00:00Z", "P1M"), "2024-02-29T10:00:00Z");
        assert_eq!(after("dateTime", "2024-01-31T23:00:00", "P1MT2H"), "2024-03-01T01:00:00");
        assert_eq!(after("date", "2024-03-31", "-P1M"), "2024-02-29");
        assert_eq!(after("date", "2024-03-01+02:00", "-PT1S"), "2024-02-29+02:00");
        assert_eq!(after("date", "0001-01-01", "-P1D"), "0000-12-31");
        assert_eq!(after("time", "23:30:00", "PT45M"), "00:15:00");
        assert!(moment("time", "23:30:00").plus(duration("P1M")).is_none());
        assert!(moment("gYear", "2024").plus(duration("P1Y")).is_none());
        // It would take the library minutes to count these days.
        assert_eq!(
            after("dateTime", "2000-01-01T00:00:00", "P1M100000000000D").len(),
            "273790932-01-01T00:00:00".len()
        );
        assert!(duration("P1M100000000000D").compare(&duration("P2M")).is_some());
    }

    #[test]
    fn differences_take_utc_for_a_missing_zone() {
        let since = |kind: &str, a: &str, b: &str| {
            moment(kind, a).since(moment(kind, b)).map(|d| d.to_string())
        };
        assert_eq!(
            since("dateTime", "2024-03-01T00:00:00Z", "2024-02-28T00:00:00Z").unwrap(),
            "P2D"
        );
        assert_eq!(
            since("dateTime", "2024-03-01T00:00:00", "2024-03-01T02:00:00+01:00").unwrap(),
            "-PT1H"
        );
        assert_eq!(since("date", "2024-01-01", "2023-01-01").unwrap(), "P365D");
        assert_eq!(since("date", "2024-01-01", "2024-01-01Z").unwrap(), "PT0S");
        assert_eq!(since("time", "10:00:00", "09:59:59.5Z").unwrap(), "PT0.5S");
        assert_eq!(since("gYear", "2024", "2023"), None);
    }

    #[test]
    fn a_time_without_a_zone_is_compared_as_utc() {
        let compare = |kind, a, b| moment(kind, a).compare(&moment(kind, b)).unwrap();
        assert!(compare("dateTime", "2024-03-01T09:00:00", "2024-03-01T00:00:00Z").is_gt());
        assert!(compare("dateTime", "2024-03-01T09:00:00", "2024-03-01T10:00:00+01:00").is_eq());
        assert!(compare("time", "09:00:00", "09:00:00-01:00").is_lt());
        assert!(compare("gYear", "2024", "2024Z").is_eq());
    }

    #[test]
    fn what_depends_on_a_zone_or_a_month_is_not_compared() {
        let compare = |a: &str, b: &str| moment("date", a).compare(&moment("date", b));
        assert_eq!(compare("2024-01-01", "2024-06-01"), Some(Ordering::Less));
        assert_eq!(compare("2024-01-01Z", "2024-01-01+00:00"), Some(Ordering::Equal));
        assert_eq!(compare("2024-01-01", "2024-01-01Z"), None);
        assert_eq!(compare("2024-01-01", "2024-01-03Z"), Some(Ordering::Less));
        let compare = |a: &str, b: &str| duration(a).compare(&duration(b));
        assert_eq!(compare("P1M", "P30D"), None);
        assert_eq!(compare("P1M", "P32D"), Some(Ordering::Less));
        assert_eq!(compare("P1Y", "P12M"), Some(Ordering::Equal));
        assert_eq!(compare("P1D", "PT23H"), Some(Ordering::Greater));
    }

    #[test]
    fn durations_are_multiplied_and_divided() {
        let day_time = |text: &str| Duration::parse("dayTimeDuration", text).unwrap();
        let months = |text: &str| Duration::parse("yearMonthDuration", text).unwrap();
        assert_eq!(
            day_time("P1D").over(&Number::integer(7)).unwrap().to_string(),
            "PT3H25M42.857142857142857142S"
        );
        assert_eq!(day_time("PT1H").times(&Number::Double(1.5)).unwrap().to_string(), "PT1H30M");
        assert_eq!(months("P1Y").over(&Number::integer(5)).unwrap().to_string(), "P2M");
        assert_eq!(day_time("P1D").ratio(day_time("PT1H")).unwrap().to_string(), "24");
        assert!(day_time("P1D").ratio(months("P1M")).is_none());
        assert!(duration("P1M1D").times(&Number::integer(2)).is_none());
        assert!(duration("P1M").plus(duration("-P1D")).is_none(), "it can't be written");
    }
}
