//! Parameters in the URL and in forms. [Routes](crate::routes::parameters) say which they know.

use crate::http::problem::Problem;
use beam_wire::Code;
use percent_encoding::percent_decode;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

/// More than the graphs that fit into a request to an api node. A short parameter takes some thirty
/// times its size.
const PARAMETERS_MAX: usize = 100_000;

/// Names and values, in their order.
#[derive(Default)]
pub struct Parameters(Vec<Parameter>);

struct Parameter {
    name: String,
    value: String,
    /// A route has read the value.
    is_used: AtomicBool,
}

/// What the bytes of a form stand for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Charset {
    Utf8,
    /// Java's clients also name it for forms that are UTF-8, so those are read as that.
    Latin1,
}

impl Parameters {
    /// Adds those of a query string or a form. What is not UTF-8 is refused, since replacing it
    /// would change the data.
    pub fn add(&mut self, encoded: &[u8], charset: Charset) -> Result<(), Problem> {
        for pair in encoded.split(|byte| *byte == b'&').filter(|pair| !pair.is_empty()) {
            if self.0.len() == PARAMETERS_MAX {
                let detail =
                    format!("the request has more than {PARAMETERS_MAX} parameters: send fewer");
                return Err(Problem::of_code(Code::TooLarge, detail));
            }
            let mut parts = pair.splitn(2, |byte| *byte == b'=');
            let name =
                String::from_utf8_lossy(&decode(parts.next().unwrap_or_default())).into_owned();
            let value = match String::from_utf8(decode(parts.next().unwrap_or_default())) {
                Ok(value) => value,
                Err(error) if charset == Charset::Latin1 => {
                    error.into_bytes().into_iter().map(char::from).collect()
                }
                Err(_) => {
                    let name: String = name.chars().take(100).collect();
                    let advice = "encode it as UTF-8, then with percent signs";
                    return Err(Problem::invalid(format!(
                        "the parameter {name:?} is not UTF-8: {advice}"
                    )));
                }
            };
            self.push(&name, value);
        }
        Ok(())
    }

    pub fn append(&mut self, other: Parameters) {
        self.0.extend(other.0);
    }

    pub fn push(&mut self, name: &str, value: String) {
        self.0.push(Parameter { name: name.to_owned(), value, is_used: false.into() });
    }

    /// Removes the parameters for whose name and value `keeps` returns false.
    pub fn retain(&mut self, mut keeps: impl FnMut(&str, &str) -> bool) {
        self.0.retain(|own| keeps(&own.name, &own.value));
    }

    pub fn all(&self, name: &'static str) -> impl Iterator<Item = &str> {
        let named = self.0.iter().filter(move |own| own.name == name);
        named.inspect(|own| own.is_used.store(true, Relaxed)).map(|own| own.value.as_str())
    }

    /// The names and values that were read by their name.
    pub fn used(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0
            .iter()
            .filter(|own| own.is_used.load(Relaxed))
            .map(|own| (own.name.as_str(), own.value.as_str()))
    }

    /// The parameters whose names begin with a character: the rest of each name, and the value.
    pub fn with_prefix(&self, prefix: char) -> impl Iterator<Item = (&str, &str)> {
        self.0
            .iter()
            .filter_map(move |own| Some((own.name.strip_prefix(prefix)?, own.value.as_str())))
    }

    /// All names and values. They do not count as used.
    pub fn pairs(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|own| (own.name.as_str(), own.value.as_str()))
    }

    /// The value of a parameter that may be given once at most.
    pub fn one(&self, name: &'static str) -> Result<Option<&str>, Problem> {
        let mut values = self.all(name);
        match (values.next(), values.next()) {
            (value, None) => Ok(value),
            _ => Err(Problem::invalid(format!(
                "the request has more than one `{name}`: send only one"
            ))),
        }
    }

    /// As [`Parameters::one`], for a parameter that chooses a graph by being there. Any value but
    /// `true` was meant to choose something else.
    pub fn flag(&self, name: &'static str) -> Result<Option<&str>, Problem> {
        match self.one(name)? {
            Some(value) if !matches!(value, "" | "true") => Err(Problem::invalid(format!(
                "`{name}` takes no value, but has {value:.100?}: a graph is named by `graph`, and \
                 the URLs of a database begin with /db/NAME"
            ))),
            flag => Ok(flag),
        }
    }

    /// The value of a parameter that must be given exactly once.
    pub fn required(&self, name: &'static str) -> Result<&str, Problem> {
        self.one(name)?
            .ok_or_else(|| Problem::invalid(format!("the request needs the parameter `{name}`")))
    }

    /// The value of a parameter that is true or false. Its name alone means true.
    pub fn switch(&self, name: &'static str) -> Result<Option<bool>, Problem> {
        let parse = |value: &str| match value.to_ascii_lowercase().as_str() {
            "" | "true" => Ok(true),
            "false" => Ok(false),
            _ => Err(Problem::invalid(format!("`{name}` must be true or false"))),
        };
        self.one(name)?.map(parse).transpose()
    }
}

/// A plus sign is a space, unless it is percent-encoded.
fn decode(encoded: &[u8]) -> Vec<u8> {
    let mut decoded = Vec::with_capacity(encoded.len() + 1);
    for word in encoded.split(|byte| *byte == b'+') {
        percent_decode(word).for_each(|byte| decoded.push(byte));
        decoded.push(b' ');
    }
    decoded.pop();
    decoded
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn forms_are_decoded_as_browsers_encode_them() {
        let form = b"a+b=+1%2B1++%C3%A9+&&empty=&bare&odd=%+4%zz%4=%";
        let mut parameters = Parameters::default();
        assert!(parameters.add(form, Charset::Utf8).is_ok());
        let decoded =
            Vec::from_iter(parameters.0.iter().map(|own| (own.name.clone(), own.value.clone())));
        assert_eq!(decoded, url::form_urlencoded::parse(form).into_owned().collect::<Vec<_>>());
        assert!(parameters.add(b"a=%E9", Charset::Utf8).is_err());
        assert!(parameters.add(&b"a&".repeat(PARAMETERS_MAX), Charset::Utf8).is_err());
    }
}
