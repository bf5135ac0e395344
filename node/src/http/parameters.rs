//! Parameters in the URL and in forms. Unknown ones are ignored: clients add their own.

use super::problem::Problem;
use percent_encoding::percent_decode;

/// Names and values, in their order.
#[derive(Default)]
pub struct Parameters(Vec<(String, String)>);

impl Parameters {
    /// Adds those of a query string or a form. What is not UTF-8 is refused, since replacing it would change the data.
    pub fn add(&mut self, encoded: &[u8]) -> Result<(), Problem> {
        let encoded: Vec<u8> = encoded.iter().map(|byte| if *byte == b'+' { b' ' } else { *byte }).collect();
        for pair in encoded.split(|byte| *byte == b'&').filter(|pair| !pair.is_empty()) {
            let mut parts = pair.splitn(2, |byte| *byte == b'=');
            let name = percent_decode(parts.next().unwrap_or_default()).decode_utf8_lossy().into_owned();
            let value = percent_decode(parts.next().unwrap_or_default()).decode_utf8().map_err(|_| {
                Problem::invalid(format!(
                    "the parameter {name:?} is not UTF-8: encode it as UTF-8, then with percent signs"
                ))
            })?;
            self.0.push((name, value.into_owned()));
        }
        Ok(())
    }

    pub fn push(&mut self, name: &str, value: String) {
        self.0.push((name.to_owned(), value));
    }

    pub fn all(&self, name: &'static str) -> impl Iterator<Item = &str> {
        self.0.iter().filter(move |(own, _)| own == name).map(|(_, value)| value.as_str())
    }

    /// The value of a parameter that may be given once at most.
    pub fn one(&self, name: &'static str) -> Result<Option<&str>, Problem> {
        let mut values = self.all(name);
        match (values.next(), values.next()) {
            (value, None) => Ok(value),
            _ => Err(Problem::invalid(format!("the request has more than one `{name}`: send only one"))),
        }
    }
}
