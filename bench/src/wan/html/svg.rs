//! What all charts share: escaping, scales and the colours of datacenters.

/// The width of every chart. Charts are about as wide on the page, so that text keeps its size on
/// narrow screens.
pub const WIDTH: f64 = 360.0;

/// Text that is safe in HTML, also within quotes.
pub fn escape(text: &str) -> String {
    let mut safe = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            '&' => safe.push_str("&amp;"),
            '<' => safe.push_str("&lt;"),
            '>' => safe.push_str("&gt;"),
            '"' => safe.push_str("&quot;"),
            '\'' => safe.push_str("&#39;"),
            c => safe.push(c),
        }
    }
    safe
}

/// A whole chart. `label` says what it shows, for those who cannot see it.
pub fn svg(height: f64, label: &str, content: &str) -> String {
    let label = escape(label);
    format!(
        "<svg viewBox=\"0 0 {WIDTH} {height:.0}\" role=\"img\" \
         aria-label=\"{label}\">{content}</svg>"
    )
}

/// A logarithmic scale of milliseconds.
pub struct Log {
    /// Powers of ten.
    low: f64,
    high: f64,
    /// Where the scale begins and ends.
    from: f64,
    to: f64,
}

impl Log {
    /// A scale for these values.
    pub fn of(values: impl Iterator<Item = f64>, from: f64, to: f64) -> Log {
        let (low, high) = values
            .filter(|value| *value > 0.0)
            .fold((f64::INFINITY, f64::NEG_INFINITY), |(low, high), v| (low.min(v), high.max(v)));
        if low > high {
            return Log { low: 0.0, high: 1.0, from, to };
        }
        let (low, high) = (low.log10(), high.log10());
        Log { low: low.floor(), high: high.ceil().max(low.floor() + 1.0), from, to }
    }

    /// The place of a value.
    pub fn at(&self, value: f64) -> f64 {
        let share = (value.max(1e-9).log10() - self.low) / (self.high - self.low);
        self.from + (self.to - self.from) * share.clamp(0.0, 1.0)
    }

    /// The places and names of powers of ten: of every second one if there are many.
    pub fn ticks(&self) -> impl Iterator<Item = (f64, String)> + '_ {
        let step = if self.high - self.low > 4.0 { 2 } else { 1 };
        (self.low as i32..=self.high as i32).step_by(step).map(|power| {
            let value = 10_f64.powi(power);
            let name = if value >= 1000.0 {
                format!("{} s", value / 1000.0)
            } else {
                format!("{value} ms")
            };
            (self.at(value), name)
        })
    }
}

/// A scale of milliseconds from zero.
pub struct Linear {
    /// The distance of two ticks.
    step: f64,
    ticks: u32,
    from: f64,
    to: f64,
}

impl Linear {
    /// A scale with a few round numbers that ends at or above a value.
    pub fn to(highest: f64, from: f64, to: f64) -> Linear {
        let power = 10_f64.powf((highest.max(1e-3) / 5.0).log10().floor());
        let steps = [1.0, 2.0, 5.0, 10.0].map(|factor| factor * power);
        let step = steps.into_iter().find(|step| step * 5.0 >= highest).unwrap_or(highest);
        Linear { step, ticks: (highest / step).ceil().max(1.0) as u32, from, to }
    }

    /// The place of a value.
    pub fn at(&self, value: f64) -> f64 {
        self.from + (self.to - self.from) * value / (self.step * f64::from(self.ticks))
    }

    /// The places and names of round numbers.
    pub fn ticks(&self) -> impl Iterator<Item = (f64, String)> + '_ {
        (0..=self.ticks).map(|tick| {
            let value = self.step * f64::from(tick);
            (self.at(value), format!("{} ms", (value * 1e3).round() / 1e3))
        })
    }
}

/// A number with separators between thousands.
pub fn count(value: f64) -> String {
    indicatif::HumanCount(value.round() as u64).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_cannot_leave_its_place() {
        assert_eq!(escape("<b a=\"x\" b='y'>&"), "&lt;b a=&quot;x&quot; b=&#39;y&#39;&gt;&amp;");
    }

    #[test]
    fn a_linear_scale_has_round_numbers() {
        let names = |highest| {
            Linear::to(highest, 0.0, 1.0).ticks().map(|(_, name)| name).collect::<Vec<_>>()
        };
        assert_eq!(names(310.0), ["0 ms", "100 ms", "200 ms", "300 ms", "400 ms"]);
        assert_eq!(names(0.9), ["0 ms", "0.2 ms", "0.4 ms", "0.6 ms", "0.8 ms", "1 ms"]);
    }

    #[test]
    fn a_scale_ends_at_powers_of_ten() {
        let scale = Log::of([0.3, 70.0].into_iter(), 0.0, 300.0);
        assert_eq!((scale.at(0.1), scale.at(1.0), scale.at(100.0)), (0.0, 100.0, 300.0));
        assert_eq!(
            scale.ticks().map(|(_, name)| name).collect::<Vec<_>>(),
            ["0.1 ms", "1 ms", "10 ms", "100 ms"]
        );
        assert_eq!(Log::of(std::iter::empty(), 0.0, 10.0).ticks().count(), 2);
    }
}
