//! Prometheus' text format, version 0.0.4, for figures that were counted elsewhere. The collector
//! that prometheus-client needs for such figures is longer than this file.

use beam_wire::Name;
use beam_wire::message::metrics::{BOUNDS_US, Histogram};
use std::collections::BTreeMap;
use std::fmt::{self, Display};

/// The Content-Type of the text.
pub const MEDIA_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

/// Names and values of labels.
pub type Labels<'a> = [(&'static str, &'a str)];

/// Samples of one cluster, grouped by their metrics. Names get the prefix `beam_`.
pub struct Exposition {
    cluster: Name,
    families: BTreeMap<&'static str, String>,
}

impl Exposition {
    /// Without samples.
    pub fn new(cluster: &Name) -> Exposition {
        Exposition { cluster: cluster.clone(), families: BTreeMap::new() }
    }

    /// Adds a sample: of a counter if the name ends with `_total`, else of a gauge.
    pub fn add(
        &mut self,
        name: &'static str,
        help: &str,
        labels: &Labels<'_>,
        value: impl Display,
    ) {
        let line = format!("beam_{name}{{{}}} {value}\n", self.labels(labels));
        *self.family(name, help, if name.ends_with("_total") { "counter" } else { "gauge" }) +=
            &line;
    }

    /// Adds a histogram, in seconds.
    pub fn histogram(
        &mut self,
        name: &'static str,
        help: &str,
        labels: &Labels<'_>,
        histogram: &Histogram,
    ) {
        let (labels, mut count) = (self.labels(labels), 0);
        let text = self.family(name, help, "histogram");
        let bounds =
            BOUNDS_US.iter().map(|us| (*us as f64 / 1e6).to_string()).chain(["+Inf".to_owned()]);
        for (bound, bucket) in bounds.zip(histogram.buckets) {
            count += bucket;
            *text += &format!("beam_{name}_bucket{{{labels},le=\"{bound}\"}} {count}\n");
        }
        *text += &format!("beam_{name}_sum{{{labels}}} {}\n", histogram.sum_us as f64 / 1e6);
        *text += &format!("beam_{name}_count{{{labels}}} {count}\n");
    }

    fn family(&mut self, name: &'static str, help: &str, kind: &str) -> &mut String {
        self.families
            .entry(name)
            .or_insert_with(|| format!("# HELP beam_{name} {help}\n# TYPE beam_{name} {kind}\n"))
    }

    fn labels(&self, labels: &Labels<'_>) -> String {
        let escape =
            |value: &str| value.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n");
        labels.iter().fold(format!("cluster=\"{}\"", self.cluster), |all, (name, value)| {
            format!("{all},{name}=\"{}\"", escape(value))
        })
    }
}

impl Display for Exposition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.families.values().try_for_each(|family| f.write_str(family))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn labels_are_escaped_and_buckets_add_up() {
        let (mut exposition, mut histogram) =
            (Exposition::new(&Name::new("c").unwrap()), Histogram::default());
        [1, 2, 100_000].into_iter().for_each(|ms| histogram.record(Duration::from_millis(ms)));
        exposition.add("a_total", "A.", &[("x", "\"\\\n")], 7);
        exposition.histogram("b_seconds", "B.", &[], &histogram);
        let text = exposition.to_string();
        for line in [
            "# TYPE beam_a_total counter",
            r#"beam_a_total{cluster="c",x="\"\\\n"} 7"#,
            r#"beam_b_seconds_bucket{cluster="c",le="0.001"} 1"#,
            r#"beam_b_seconds_bucket{cluster="c",le="30"} 2"#,
            r#"beam_b_seconds_bucket{cluster="c",le="+Inf"} 3"#,
            r#"beam_b_seconds_sum{cluster="c"} 100.003"#,
        ] {
            assert!(text.lines().any(|own| own == line), "{line} is missing:\n{text}");
        }
    }
}
