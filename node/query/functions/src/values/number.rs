//! Numbers: exact integers and decimals of any size, floats and doubles, with the promotions of
//! XPath.

use num_bigint::{BigInt, Sign};
use std::cmp::Ordering;
use std::fmt;

/// The maximum number of digits of a literal or a result, before and after the point. Without it, a
/// few multiplications of a number with itself would fill the memory.
pub const DIGITS_MAX: u32 = 4096;

/// The steps for each digit of a number that is parsed, multiplied or written. That takes quadratic
/// time, so it is the rate of the longest.
pub const DIGIT_STEPS: usize = 32;

/// A quotient ends once it has so many fraction digits, and so many significant ones.
const QUOTIENT_DIGITS: u32 = 18;

/// A number, with the datatype that it is promoted from.
#[derive(Clone, Debug)]
pub enum Number {
    Integer(Exact),
    Decimal(Exact),
    Float(f32),
    Double(f64),
}

/// Where a number is rounded to that lies in the middle between two others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Half {
    /// Towards positive infinity.
    Up,
    ToEven,
}

/// Two numbers of the same datatype.
enum Pair<'n> {
    /// Whether both are integers.
    Exact(&'n Exact, &'n Exact, bool),
    Float(f32, f32),
    Double(f64, f64),
}

impl Number {
    pub fn integer(n: impl Into<BigInt>) -> Self {
        Number::Integer(Exact { digits: n.into(), scale: 0 })
    }

    fn pair<'n>(&'n self, other: &'n Self) -> Pair<'n> {
        match (self, other) {
            (Number::Double(_), _) | (_, Number::Double(_)) => {
                Pair::Double(self.to_double(), other.to_double())
            }
            (Number::Float(_), _) | (_, Number::Float(_)) => {
                Pair::Float(self.to_float(), other.to_float())
            }
            (Number::Integer(a), Number::Integer(b)) => Pair::Exact(a, b, true),
            (Number::Integer(a) | Number::Decimal(a), Number::Integer(b) | Number::Decimal(b)) => {
                Pair::Exact(a, b, false)
            }
        }
    }

    pub fn to_double(&self) -> f64 {
        match self {
            Number::Integer(n) | Number::Decimal(n) => n.to_double(),
            Number::Float(n) => f64::from(*n),
            Number::Double(n) => *n,
        }
    }

    pub fn to_float(&self) -> f32 {
        match self {
            // Not by way of a double, which would round twice.
            Number::Integer(n) | Number::Decimal(n) => n.scientific().parse().unwrap_or(f32::NAN),
            Number::Float(n) => *n,
            Number::Double(n) => *n as f32,
        }
    }

    /// The exact value. `None` for infinity and NaN.
    pub fn to_exact(&self) -> Option<Exact> {
        match self {
            Number::Integer(n) | Number::Decimal(n) => Some(n.clone()),
            // The shortest decimal that stands for this float.
            Number::Float(n) => Exact::decimal(&n.to_string()),
            Number::Double(n) => Exact::decimal(&n.to_string()),
        }
    }

    /// `None` if one of them is NaN, for which every comparison is false.
    pub fn compare(&self, other: &Self) -> Option<Ordering> {
        match self.pair(other) {
            Pair::Exact(a, b, _) => Some(a.cmp(b)),
            Pair::Float(a, b) => a.partial_cmp(&b),
            Pair::Double(a, b) => a.partial_cmp(&b),
        }
    }

    pub fn plus(&self, other: &Self) -> Option<Self> {
        self.combine(other, Exact::plus, |a, b| a + b, |a, b| a + b)
    }

    pub fn minus(&self, other: &Self) -> Option<Self> {
        self.combine(other, |a, b| a.plus(&b.negative()), |a, b| a - b, |a, b| a - b)
    }

    pub fn times(&self, other: &Self) -> Option<Self> {
        self.combine(other, Exact::times, |a, b| a * b, |a, b| a * b)
    }

    fn combine(
        &self,
        other: &Self,
        exact: impl Fn(&Exact, &Exact) -> Option<Exact>,
        float: impl Fn(f32, f32) -> f32,
        double: impl Fn(f64, f64) -> f64,
    ) -> Option<Self> {
        Some(match self.pair(other) {
            Pair::Exact(a, b, true) => Number::Integer(exact(a, b)?),
            Pair::Exact(a, b, false) => Number::Decimal(exact(a, b)?),
            Pair::Float(a, b) => Number::Float(float(a, b)),
            Pair::Double(a, b) => Number::Double(double(a, b)),
        })
    }

    /// The quotient of two integers is a decimal.
    pub fn over(&self, other: &Self) -> Option<Self> {
        Some(match self.pair(other) {
            Pair::Exact(a, b, _) => Number::Decimal(a.over(b)?),
            Pair::Float(a, b) => Number::Float(a / b),
            Pair::Double(a, b) => Number::Double(a / b),
        })
    }

    /// Applies the function for its datatype.
    pub fn map(
        self,
        exact: fn(&Exact) -> Exact,
        float: fn(f32) -> f32,
        double: fn(f64) -> f64,
    ) -> Self {
        match self {
            Number::Integer(n) => Number::Integer(exact(&n)),
            Number::Decimal(n) => Number::Decimal(exact(&n)),
            Number::Float(n) => Number::Float(float(n)),
            Number::Double(n) => Number::Double(double(n)),
        }
    }

    pub fn negative(self) -> Self {
        self.map(Exact::negative, |n| -n, |n| -n)
    }

    /// The nearest integer, halves towards positive infinity.
    pub fn rounded(self) -> Self {
        fn half_up(n: f64) -> f64 {
            let up = if n.fract() == -0.5 { n.ceil() } else { n.round() };
            up.copysign(n)
        }
        self.map(Exact::rounded, |n| half_up(f64::from(n)) as f32, half_up)
    }

    /// The nearest multiple of ten to the power of `-precision`. `None` if that has too many
    /// digits.
    pub fn rounded_to(&self, precision: i16, half: Half) -> Option<Self> {
        /// No double has more digits after the point.
        const FRACTION_DIGITS: usize = 1074;
        // The exact value of a double decides: 35.425e0 is a little less than 35.425.
        let floating =
            |n: f64| Exact::decimal(&format!("{n:.FRACTION_DIGITS$}"))?.rounded_to(precision, half);
        Some(match self {
            Number::Integer(n) => Number::Integer(n.rounded_to(precision, half)?),
            Number::Decimal(n) => Number::Decimal(n.rounded_to(precision, half)?),
            _ if !self.to_double().is_finite() => self.clone(),
            Number::Float(n) => {
                Number::Float(Number::Decimal(floating(f64::from(*n))?).to_float().copysign(*n))
            }
            Number::Double(n) => Number::Double(floating(*n)?.to_double().copysign(*n)),
        })
    }

    /// The text of a cast to `xsd:string`: very large and very small floats and doubles have an
    /// exponent (XPath Functions 3.1, 19.1.2.2).
    pub fn to_xpath_string(&self) -> String {
        let scientific = match self {
            Number::Float(n) if n.is_finite() && *n != 0.0 && !(1e-6..1e6).contains(&n.abs()) => {
                format!("{n:E}")
            }
            Number::Double(n) if n.is_finite() && *n != 0.0 && !(1e-6..1e6).contains(&n.abs()) => {
                format!("{n:E}")
            }
            _ => return self.to_string(),
        };
        if scientific.contains('.') { scientific } else { scientific.replace('E', ".0E") }
    }

    /// Neither zero nor NaN.
    pub fn is_true(&self) -> bool {
        match self {
            Number::Integer(n) | Number::Decimal(n) => n.sign() != Sign::NoSign,
            Number::Float(n) => *n != 0.0 && !n.is_nan(),
            Number::Double(n) => *n != 0.0 && !n.is_nan(),
        }
    }
}

/// The lexical form that computed numbers have.
impl fmt::Display for Number {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Number::Integer(n) | Number::Decimal(n) => write!(f, "{n}"),
            Number::Float(n) if n.is_infinite() => {
                f.write_str(if *n > 0.0 { "INF" } else { "-INF" })
            }
            Number::Double(n) if n.is_infinite() => {
                f.write_str(if *n > 0.0 { "INF" } else { "-INF" })
            }
            Number::Float(n) => write!(f, "{n}"),
            Number::Double(n) => write!(f, "{n}"),
        }
    }
}

/// A lexical form of `xsd:float` or `xsd:double`.
pub fn floating<F: std::str::FromStr>(lexical: &str) -> Option<F> {
    let rust = match lexical {
        "INF" | "+INF" => "inf",
        "-INF" => "-inf",
        "NaN" => "nan",
        // The names that Rust knows for them are not allowed.
        _ if lexical.bytes().all(|c| c.is_ascii_digit() || b"+-.eE".contains(&c)) => lexical,
        _ => return None,
    };
    rust.parse().ok()
}

/// An exact number: `digits`, divided by ten to the power of `scale`.
#[derive(Clone, Debug)]
pub struct Exact {
    digits: BigInt,
    scale: u32,
}

impl Exact {
    pub const ZERO: Exact = Exact { digits: BigInt::ZERO, scale: 0 };

    /// A lexical form of `xsd:integer`.
    pub fn parse(lexical: &str) -> Option<Self> {
        if let Ok(small) = lexical.parse::<i64>() {
            return Some(Self { digits: small.into(), scale: 0 });
        }
        let digits = lexical.strip_prefix(['+', '-']).unwrap_or(lexical);
        let is_number = !digits.is_empty() && digits.bytes().all(|c| c.is_ascii_digit());
        if !is_number || digits.len() > DIGITS_MAX as usize {
            return None;
        }
        Some(Self { digits: lexical.parse().ok()?, scale: 0 })
    }

    /// A lexical form of `xsd:decimal`.
    pub fn decimal(lexical: &str) -> Option<Self> {
        let Some((whole, fraction)) = lexical.split_once('.') else { return Self::parse(lexical) };
        let fraction = fraction.trim_end_matches('0');
        if lexical.ends_with('.') && whole.trim_start_matches(['+', '-']).is_empty() {
            return None;
        }
        if whole.len() + fraction.len() >= DIGITS_MAX as usize
            || !fraction.bytes().all(|c| c.is_ascii_digit())
        {
            return None;
        }
        // The last zero makes digits of `.0`.
        let Self { digits, .. } = Self::parse(&format!("{whole}{fraction}0"))?;
        Some(Self { digits, scale: fraction.len() as u32 + 1 })
    }

    /// The product of `digits` and two to the power of `exponent`.
    pub(super) fn of_binary(digits: &BigInt, exponent: i32) -> Self {
        match exponent.unsigned_abs() {
            shift if exponent >= 0 => Self { digits: digits << shift, scale: 0 },
            scale => Self { digits: digits * BigInt::from(5).pow(scale), scale },
        }
    }

    /// About the length of its text.
    pub fn digits(&self) -> usize {
        (self.digits.bits() as usize * 3 / 10).max(self.scale as usize)
    }

    pub fn sign(&self) -> Sign {
        self.digits.sign()
    }

    /// The whole number, if it has no fraction and fits.
    pub fn to_integer<I: for<'n> TryFrom<&'n BigInt>>(&self) -> Option<I> {
        let whole = self.truncated();
        if whole.cmp(self) == Ordering::Equal { I::try_from(&whole.digits).ok() } else { None }
    }

    /// `1234e-2`, which can be parsed as a float.
    fn scientific(&self) -> String {
        format!("{}e-{}", self.digits, self.scale)
    }

    pub(super) fn to_double(&self) -> f64 {
        match i64::try_from(&self.digits) {
            Ok(small) if self.scale == 0 => small as f64,
            _ => self.scientific().parse().unwrap_or(f64::NAN),
        }
    }

    fn at_scale(&self, scale: u32) -> BigInt {
        if scale == self.scale {
            self.digits.clone()
        } else {
            &self.digits * power(scale - self.scale)
        }
    }

    /// `None` if it has too many digits.
    fn within(self) -> Option<Self> {
        let bits_max = u64::from(DIGITS_MAX) * 10 / 3;
        (self.digits.bits() <= bits_max && self.scale <= DIGITS_MAX).then_some(self)
    }

    pub fn plus(&self, other: &Self) -> Option<Self> {
        let scale = self.scale.max(other.scale);
        Self { digits: self.at_scale(scale) + other.at_scale(scale), scale }.within()
    }

    pub fn times(&self, other: &Self) -> Option<Self> {
        Self { digits: &self.digits * &other.digits, scale: self.scale + other.scale }.within()
    }

    pub fn over(&self, other: &Self) -> Option<Self> {
        if other.sign() == Sign::NoSign {
            return None;
        }
        let quotient = |scale| {
            let dividend = &self.digits * power(other.scale + scale);
            Self { digits: dividend / (&other.digits * power(self.scale)), scale }
        };
        let is_short = |own: &Self| *own.digits.magnitude() < 10u64.pow(QUOTIENT_DIGITS - 1).into();

        let mut result = quotient(self.quotient_scale().max(other.quotient_scale()));
        if is_short(&result) && self.sign() != Sign::NoSign {
            // The first digit is at this place after the point, or at the next one.
            let first = other.normal().1 - self.normal().1;
            result = quotient(u32::try_from(first + i64::from(QUOTIENT_DIGITS) - 1).ok()?);
            if is_short(&result) {
                result = quotient(result.scale + 1);
            }
        }
        result.within()
    }

    /// The fraction digits of a quotient with this operand. They depend on its value, and not on
    /// how it was computed.
    fn quotient_scale(&self) -> u32 {
        if self.scale <= QUOTIENT_DIGITS || self.sign() == Sign::NoSign {
            return QUOTIENT_DIGITS;
        }
        let (_, exponent, digits) = self.normal();
        (digits.len() as i64 - 1 - exponent).max(QUOTIENT_DIGITS.into()) as u32
    }

    pub fn negative(&self) -> Self {
        Self { digits: -&self.digits, scale: self.scale }
    }

    pub fn absolute(&self) -> Self {
        if self.sign() == Sign::Minus { self.negative() } else { self.clone() }
    }

    /// Without its fraction.
    pub fn truncated(&self) -> Self {
        Self { digits: &self.digits / power(self.scale), scale: 0 }
    }

    pub fn floor(&self) -> Self {
        let whole = self.truncated();
        let digits =
            if whole.cmp(self) == Ordering::Greater { whole.digits - 1 } else { whole.digits };
        Self { digits, scale: 0 }
    }

    pub fn ceiling(&self) -> Self {
        self.negative().floor().negative()
    }

    /// The nearest integer, halves towards positive infinity.
    pub fn rounded(&self) -> Self {
        // One half is 5 at a scale of 1.
        let scale = self.scale.max(1);
        Self { digits: self.at_scale(scale) + power(scale - 1) * 5, scale }.floor()
    }

    /// As [`Number::rounded_to`].
    fn rounded_to(&self, precision: i16, half: Half) -> Option<Self> {
        let dropped = i64::from(self.scale) - i64::from(precision);
        if dropped <= 0 {
            return Some(self.clone());
        }
        // The digits that stay are the whole part of `shifted`.
        let shifted = Self { digits: self.digits.clone(), scale: dropped as u32 };
        let mut whole = shifted.rounded().digits;
        let was_half =
            || (&whole * power(shifted.scale) - &shifted.digits) * 2 == power(shifted.scale);
        if half == Half::ToEven && whole.bit(0) && was_half() {
            whole -= 1;
        }
        match u32::try_from(precision) {
            Ok(scale) => Self { digits: whole, scale },
            Err(_) => Self { digits: whole * power(precision.unsigned_abs().into()), scale: 0 },
        }
        .within()
    }

    /// Sign, power of ten of the first digit, and the digits without zeros at either end: a form
    /// that is the same for equal numbers.
    pub fn normal(&self) -> (Sign, i64, String) {
        let text = self.absolute().digits.to_string();
        let exponent = text.len() as i64 - 1 - i64::from(self.scale);
        (self.sign(), exponent, text.trim_end_matches('0').to_owned())
    }
}

fn power(exponent: u32) -> BigInt {
    match 10i64.checked_pow(exponent) {
        Some(small) => small.into(),
        None => BigInt::from(10).pow(exponent),
    }
}

impl Ord for Exact {
    fn cmp(&self, other: &Self) -> Ordering {
        if self.scale == other.scale {
            return self.digits.cmp(&other.digits);
        }
        let scale = self.scale.max(other.scale);
        self.at_scale(scale).cmp(&other.at_scale(scale))
    }
}

impl PartialOrd for Exact {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Exact {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other) == Ordering::Equal
    }
}

impl Eq for Exact {}

/// The canonical form: without zeros at the end of a fraction, and without a point if there is no
/// fraction.
impl fmt::Display for Exact {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.scale == 0 {
            return write!(f, "{}", self.digits);
        }
        let sign = if self.sign() == Sign::Minus { "-" } else { "" };
        let digits =
            format!("{:0>1$}", self.absolute().digits.to_string(), self.scale as usize + 1);
        let (whole, fraction) = digits.split_at(digits.len() - self.scale as usize);
        match fraction.trim_end_matches('0') {
            "" => write!(f, "{sign}{whole}"),
            fraction => write!(f, "{sign}{whole}.{fraction}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn exact(text: &str) -> Exact {
        Exact::decimal(text).unwrap_or_else(|| panic!("{text}"))
    }

    #[test]
    fn decimals_are_read_as_xml_schema_writes_them() {
        for (text, canonical) in [
            ("1", "1"),
            ("+01.50", "1.5"),
            ("-0.5", "-0.5"),
            ("-.5", "-0.5"),
            ("5.", "5"),
            (".5", "0.5"),
            ("-0.0", "0"),
            ("100", "100"),
            ("100.00", "100"),
            ("0.001", "0.001"),
            (
                "-123456789012345678901234567890.123456789012345678901",
                "-123456789012345678901234567890.123456789012345678901",
            ),
        ] {
            assert_eq!(exact(text).to_string(), canonical, "{text}");
        }
        for bad in
            ["", ".", "+", "-.", "1.2.3", "1e3", "1_000", " 1", "1.-2", "1.+2", "--1", "+-1", "٣"]
        {
            assert!(Exact::decimal(bad).is_none(), "{bad}");
        }
        let long = "9".repeat(DIGITS_MAX as usize);
        assert_eq!(exact(&long).to_string(), long);
        assert!(Exact::decimal(&format!("{long}9")).is_none());
    }

    #[test]
    fn arithmetic_is_exact() {
        let (a, b) = (exact("0.1"), exact("-20000000000000000000000000000000000000000.02"));
        assert_eq!(
            a.plus(&b).unwrap().to_string(),
            "-19999999999999999999999999999999999999999.92"
        );
        assert_eq!(a.times(&a).unwrap().to_string(), "0.01");
        assert_eq!(exact("10").over(&exact("3")).unwrap().to_string(), "3.333333333333333333");
        assert_eq!(exact("-1").over(&exact("0.25")).unwrap().to_string(), "-4");
        assert_eq!(exact("1").over(&exact("0.0")), None);
        let long = exact(&"9".repeat(3000));
        assert_eq!(long.times(&long), None, "too many digits");
        assert!(exact("2.50") == exact("2.5") && exact("-3") < exact("-2.999"));
    }

    #[test]
    fn small_quotients_keep_their_digits() {
        let over = |a, b| exact(a).over(&exact(b)).unwrap().to_string();
        let threes = "3".repeat(18);
        assert_eq!(over("1", "3"), format!("0.{threes}"));
        assert_eq!(over("-1", "30"), format!("-0.0{threes}"));
        assert_eq!(over("1", "30000000000000000000"), format!("0.{}{threes}", "0".repeat(19)));
        assert_eq!(over("7", "300"), format!("0.02{}", &threes[1..]));
        assert_eq!([over("1", "100"), over("0", "7")], ["0.01", "0"]);
    }

    #[test]
    fn halves_are_rounded_up() {
        for (n, floor, ceiling, rounded) in [
            ("2.5", "2", "3", "3"),
            ("-2.5", "-3", "-2", "-2"),
            ("-2.51", "-3", "-2", "-3"),
            ("0.4", "0", "1", "0"),
            ("-4", "-4", "-4", "-4"),
        ] {
            let n = exact(n);
            assert_eq!(
                [n.floor(), n.ceiling(), n.rounded()].map(|n| n.to_string()),
                [floor, ceiling, rounded]
            );
            let double = Number::Double(n.to_double()).rounded().to_exact().unwrap();
            assert_eq!(double.to_string(), rounded);
        }
    }

    #[test]
    fn promotions_are_those_of_xpath() {
        let integer = Number::integer(1);
        let decimal = Number::Decimal(exact("0.5"));
        assert!(matches!(integer.plus(&integer), Some(Number::Integer(_))));
        assert!(matches!(integer.over(&integer), Some(Number::Decimal(_))));
        assert!(matches!(integer.plus(&decimal), Some(Number::Decimal(_))));
        assert!(matches!(decimal.plus(&Number::Float(1.0)), Some(Number::Float(n)) if n == 1.5));
        assert!(matches!(
            Number::Float(0.5).plus(&Number::Double(1.0)),
            Some(Number::Double(n))
                if n == 1.5
        ));
        assert!(matches!(
            Number::Double(1.0).over(&Number::integer(0)),
            Some(Number::Double(n))
                if n.is_infinite()
        ));
    }
}
