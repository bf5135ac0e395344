//! Measurements that take turns, so that a busy second of the machine favours none of them.

use anyhow::Result;
use std::time::Duration;

/// How long a rate is measured in one turn.
pub const RATE_TURN: Duration = Duration::from_millis(200);

/// One figure of one case, in each turn.
pub struct Series(Vec<f64>);

impl Series {
    pub fn median(&self) -> f64 {
        median(&mut self.0.clone())
    }

    pub fn mean(&self) -> f64 {
        self.0.iter().sum::<f64>() / self.0.len() as f64
    }

    pub fn max(&self) -> f64 {
        self.0.iter().copied().fold(f64::MIN, f64::max)
    }

    /// The ratios within each turn. What slows down both cases of a turn cancels out.
    pub fn relative_to(&self, other: &Series) -> Series {
        Series(self.0.iter().zip(&other.0).map(|(own, other)| own / other).collect())
    }
}

pub fn median(values: &mut [f64]) -> f64 {
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}

/// For each figure of a measurement, the series of each case.
pub async fn in_turns<C, const N: usize>(
    cases: &[C],
    turns: u16,
    measure: impl AsyncFn(&C) -> Result<[f64; N]>,
) -> Result<[Vec<Series>; N]> {
    let mut figures =
        std::array::from_fn(|_| Vec::from_iter(cases.iter().map(|_| Series(Vec::new()))));
    for _ in 0..turns {
        for (i, case) in cases.iter().enumerate() {
            figures
                .iter_mut()
                .zip(measure(case).await?)
                .for_each(|(series, value)| series[i].0.push(value));
        }
    }
    Ok(figures)
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use std::cell::Cell;

    #[test]
    fn a_machine_that_slows_down_between_two_cases_spoils_one_ratio_only() {
        let measured = Cell::new(0);
        let measure = async |rate: &f64| {
            Ok([if measured.replace(measured.get() + 1) < 5 { *rate } else { rate / 4.0 }])
        };
        let [rates] = in_turns(&[40.0, 80.0], 5, measure).now_or_never().unwrap().unwrap();
        assert_eq!([rates[0].median(), rates[1].median(), rates[1].max()], [40.0, 20.0, 80.0]);
        assert_eq!(rates[0].relative_to(&rates[1]).median(), 0.5);
    }
}
