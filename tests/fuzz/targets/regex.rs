//! REGEX and REPLACE. An input is a pattern, flags, a text and a replacement, with a zero byte
//! between them.

#![no_main]

use beam_functions::{Budget, Cell, Context, Error, Stopped, by_keyword, compare_matchers};
use beam_fuzz::Limits;
use oxrdf::{BlankNode, Literal, Term};
use std::time::Duration;

/// What the budget of each call grants.
const STEPS_MAX: usize = 2_000_000;
const BYTES_MAX: usize = 8 << 20;

/// An input that exceeds these has worked or allocated without asking its budget. The stack is a
/// quarter of what queries have.
const LIMITS: Limits =
    Limits { time: Duration::from_secs(1), stack_bytes: 512 << 10, memory_bytes: 3 * BYTES_MAX };

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| LIMITS.check(|| {
    let input = String::from_utf8_lossy(bytes);
    let mut parts = input.split('\0');
    let [pattern, flags, text, replacement] =
        std::array::from_fn(|_| parts.next().unwrap_or_default());
    if compare_matchers(pattern, flags, text, &Query::default()).is_err() {
        return;
    }
    let replace = |replacement, are_constants| {
        call("REPLACE", &[text, pattern, replacement, flags], are_constants)
    };
    match (replace(replacement, true), replace(replacement, false)) {
        (Err(Error::Stopped), _)
        | (_, Err(Error::Stopped))
        | (Err(Error::Refused(_)), Err(Error::Type)) => {}
        (of_constants, of_data) => assert_eq!(of_constants, of_data),
    }
    if let Ok(unchanged) = replace("$0", true) {
        assert!(unchanged == string(text) || flags.contains('q'));
    }
    // A reference to an empty group changes only how the pattern is run, unless it changes the
    // numbers of other references.
    let has_references = pattern.contains('\\') && pattern.contains(|c: char| c.is_ascii_digit());
    if !has_references && !flags.contains('q') {
        let with_reference = call("REGEX", &[text, &format!(r"()\1(?:{pattern})"), flags], true);
        if let (Ok(found), Ok(expected)) =
            (with_reference, call("REGEX", &[text, pattern, flags], true))
        {
            assert_eq!(found, expected);
        }
    }
}));

fn string(text: &str) -> Term {
    Literal::from(text).into()
}

fn call(keyword: &str, arguments: &[&str], are_constants: bool) -> Result<Term, Error> {
    let query = Query::default();
    let terms: Vec<Term> = arguments.iter().copied().map(string).collect();
    let constants: Vec<_> = terms.iter().map(|term| are_constants.then_some(term)).collect();
    let call = by_keyword(keyword).expect("it is a function").prepare(&constants, &query)?;
    call.evaluate(arguments.iter().copied().map(Cell::from).collect(), &query).map(Cell::into_term)
}

/// What a query has used.
#[derive(Default)]
struct Query {
    bytes: std::cell::Cell<usize>,
    steps: std::cell::Cell<usize>,
}

impl Budget for Query {
    fn reserve(&self, bytes: usize) -> Result<(), Stopped> {
        self.bytes.set(self.bytes.get() + bytes);
        if self.bytes.get() <= BYTES_MAX { Ok(()) } else { Err(Stopped) }
    }

    fn work(&self, steps: usize) -> Result<(), Stopped> {
        self.steps.set(self.steps.get() + steps);
        if self.steps.get() <= STEPS_MAX { Ok(()) } else { Err(Stopped) }
    }
}

impl Context for Query {
    fn now(&self) -> Duration {
        unreachable!("patterns read no clock")
    }

    fn base_iri(&self) -> Option<&oxiri::Iri<String>> {
        None
    }

    fn random(&self) -> [u8; 16] {
        unreachable!("patterns need no chance")
    }

    fn new_blank(&self) -> BlankNode {
        unreachable!("patterns make no blank nodes")
    }
}
