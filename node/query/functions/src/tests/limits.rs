//! Memory is reserved before it is allocated, work is asked for in short portions, and terms have a
//! limit.

use super::{Counter, call, function, term};
use crate::{Aggregate, Cell, Error, List, TERM_BYTES_MAX, TRIPLE_DEPTH_MAX, Unlimited};
use oxrdf::{Literal, Term};

const MIB: usize = 1 << 20;

/// What a call may allocate without reserving it: a chunk of its text, or the first scratch memory
/// of a pattern.
const UNRESERVED_BYTES: usize = 256 << 10;

fn text(text: impl Into<String>) -> Term {
    Literal::from(text.into()).into()
}

/// Calls that allocate or work in proportion to a text of this size, or more.
fn large_calls(bytes: usize) -> Vec<(&'static str, Vec<Term>)> {
    let long = |part: &str| text(part.repeat(bytes / part.len()));
    let distinct: String = ('\u{1000}'..).take(bytes / 16).collect();
    let words: Vec<String> = (0..bytes / 64).map(|n| format!("w{n}")).collect();
    vec![
        ("CONCAT", vec![long("a"), long("b")]),
        ("fn:concat", vec![long("a"), long("b")]),
        ("UCASE", vec![long("ΐ")]),
        ("LCASE", vec![long("İΣ")]),
        ("ENCODE_FOR_URI", vec![long("é")]),
        ("STRLANG", vec![long("a"), text("en")]),
        ("STRDT", vec![long("a"), term(":t")]),
        ("IRI", vec![long("a/")]),
        ("TRIPLE", vec![term(":a"), term(":b"), long("a")]),
        ("xsd:string", vec![long("a")]),
        ("xsd:anyURI", vec![long("a ")]),
        ("xsd:decimal", vec![text(format!("0.{}", "1".repeat(bytes)))]),
        ("SHA512", vec![long("a")]),
        ("CONTAINS", vec![long("a"), text(format!("{}b", "a".repeat(bytes / 2)))]),
        ("fn:normalize-space", vec![long("a ")]),
        ("fn:normalize-unicode", vec![long("é"), text("NFD")]),
        ("fn:translate", vec![long("a"), text(format!("a{distinct}")), text("𐐷")]),
        ("REPLACE", vec![long("a"), text("a+"), text("$0$0$0")]),
        ("REPLACE", vec![long("ab"), text("a"), text("xyz")]),
        ("REGEX", vec![long("a"), text(r"^(a*)\1b")]),
        ("REGEX", vec![long("é"), text(r"(\w*)*\d")]),
        ("REGEX", vec![text(words.join(" ")), text(format!("({})!", words.join("|"))), text("i")]),
        ("REGEX", vec![text("a"), text(r"[\w-]\p{Greek}".repeat(bytes / 2000))]),
        ("REGEX", vec![text("a"), text("(?:a{500}){500}")]),
    ]
}

/// The most bytes that are allocated at one time.
fn peak(run: impl FnOnce()) -> usize {
    allocation_counter::measure(run).bytes_max as usize
}

#[test]
fn memory_is_reserved_before_it_is_allocated() {
    for (name, arguments) in large_calls(MIB) {
        let function = function(name);
        // The tables of Unicode are made once for all queries.
        drop(call(function, &arguments, true, &Counter::with_limits(usize::MAX, 20_000_000)));
        for limit in [0, 3 * MIB / 2, usize::MAX] {
            let cx = Counter::with_limits(limit, 200_000_000);
            let allocated = peak(|| drop(call(function, &arguments, true, &cx)));
            // The counter moves a text that grows or shrinks, so it holds it twice for a moment.
            let reserved = cx.bytes.get();
            assert!(
                allocated <= 2 * reserved + UNRESERVED_BYTES,
                "{name} allocated {allocated} bytes, and reserved {reserved}"
            );
        }
    }
}

#[test]
fn long_calls_stop_when_their_steps_are_used_up() {
    let stopped = |name, arguments: &[Term]| {
        let cx = Counter::with_limits(usize::MAX, 30 * MIB);
        assert_eq!(
            call(function(name), arguments, true, &cx).err(),
            Some(Error::Stopped),
            "{name}"
        );
        assert!(
            cx.longest.get() <= 17 * MIB,
            "{name} asked for {} steps at once",
            cx.longest.get()
        );
    };
    let long = text("éa".repeat(5 * MIB));
    for name in
        ["UCASE", "LCASE", "ENCODE_FOR_URI", "SHA1", "fn:normalize-space", "fn:normalize-unicode"]
    {
        stopped(name, std::slice::from_ref(&long));
    }
    stopped("CONTAINS", &[long.clone(), text("ab")]);
    stopped("fn:translate", &[long.clone(), text("a"), text("b")]);
    for pattern in ["ab", r"\w\d", r"(.*a){20}\d", r"(.+)+\1\d", r"\p{L}{2,1000}\d"] {
        stopped("REGEX", &[long.clone(), text(pattern)]);
        stopped("REPLACE", &[long.clone(), text(pattern), text("")]);
    }
    // Each match is found only after the rest of the text has been read.
    stopped("REPLACE", &[text("a".repeat(100_000)), text(".*b|a"), text("")]);
}

#[test]
fn work_is_linear_in_the_text() {
    let steps = |bytes| {
        let mut calls = large_calls(bytes);
        calls.retain(|(_, arguments)| {
            arguments.get(1) != Some(&text(r"^(a*)\1b")) && arguments.last() != Some(&text("i"))
        });
        calls.into_iter().map(|(name, arguments)| {
            let cx = Counter::new();
            assert!(
                matches!(
                    call(function(name), &arguments, true, &cx),
                    Ok(_) | Err(Error::Type | Error::TooLarge(_))
                ),
                "{name}"
            );
            (name, cx.steps.get())
        })
    };
    for ((name, short), (_, long)) in steps(MIB / 4).zip(steps(MIB)) {
        assert!(
            long <= 5 * short,
            "{name} takes {short} steps, and {long} for four times the text"
        );
    }
}

#[test]
fn long_texts_are_not_cut_at_the_ends_of_chunks() {
    let result =
        |name, arguments: &[Term]| call(function(name), arguments, false, &Counter::new()).unwrap();
    for padding in 0..8 {
        let greek = format!("{}{}", "a".repeat(padding), "ΑΣΑΣ ".repeat(20_000));
        assert!(result("LCASE", &[text(&greek)]) == text(greek.to_lowercase()));
        assert!(
            result("SUBSTR", &[text(&greek), term(&(padding + 90_001).to_string()), term("2")])
                == text("ΑΣ")
        );
        let before = "a".repeat(MIB - padding);
        assert!(
            result("STRBEFORE", &[text(format!("{before}needle..")), text("needle")])
                == text(before)
        );
    }
}

#[test]
fn computed_terms_have_a_limit() {
    let too_large = |name, arguments: &[Term]| {
        let cx = Counter::new();
        assert!(
            matches!(call(function(name), arguments, true, &cx), Err(Error::TooLarge(_))),
            "{name}"
        );
        assert!(cx.bytes.get() <= TERM_BYTES_MAX + MIB);
    };
    let half = text(" ".repeat(TERM_BYTES_MAX / 2));
    assert!(
        call(function("CONCAT"), &[half.clone(), half.clone()], false, &Counter::new()).is_ok()
    );
    too_large("CONCAT", &[half.clone(), half.clone(), text("a")]);
    too_large("ENCODE_FOR_URI", std::slice::from_ref(&half));
    too_large("UCASE", &[text("ΐ".repeat(TERM_BYTES_MAX / 6 + 1))]);
    too_large("REPLACE", &[text("aaa"), text("."), half.clone()]);
    too_large("fn:normalize-unicode", &[text("\u{301}".repeat(20_000))]);

    let mut concat = Aggregate::GroupConcat(",".into()).start();
    assert_eq!(concat.accumulate(half.clone(), &Unlimited), Ok(()));
    assert!(matches!(concat.accumulate(half, &Unlimited), Err(Error::TooLarge(_))));

    let mut arguments = [term(":a"), term(":b"), term("1")];
    for _ in 0..TRIPLE_DEPTH_MAX {
        arguments[2] = call(function("TRIPLE"), &arguments, false, &Counter::new()).unwrap();
    }
    too_large("TRIPLE", &arguments);
}

#[test]
fn prepared_calls_hold_no_more_than_they_reserve() {
    let texts: Vec<Term> = (0..500)
        .map(|n| text(format!("{n:b} é{n}ab{}", char::from_u32(0x4e00 + n).unwrap())))
        .collect();
    for pattern in [Some("ab"), Some("^a.c$"), Some(r"[\w-]+\d\s"), Some("1[01]{7}x"), None] {
        let pattern = pattern.map(text);
        let cx = Counter::new();
        let hold = || {
            let call = function("REGEX").prepare(&[None, pattern.as_ref()], &cx).unwrap();
            for row in &texts {
                let arguments = [row, pattern.as_ref().unwrap_or(row)]
                    .map(|term| Cell::Borrowed(term.as_ref()));
                call.evaluate(arguments.into(), &Counter::new()).unwrap();
            }
            call
        };
        drop(hold());
        let reserved = cx.bytes.get();
        let mut call = None;
        let held = allocation_counter::measure(|| call = Some(hold())).bytes_current as usize;
        assert!(held <= reserved, "{pattern:?} holds {held} bytes, and reserved {reserved}");
        assert!(pattern.is_none() || reserved < 5000, "{pattern:?} reserved {reserved} bytes");
    }
}

#[test]
fn a_pattern_from_the_data_is_compiled_once() {
    let call = function("REGEX").prepare(&[None, None], &Counter::new()).unwrap();
    let steps = |pattern: &str| {
        let cx = Counter::new();
        call.evaluate(["b".into(), pattern.into()].into(), &cx).unwrap();
        cx.steps.get()
    };
    let first = [steps("a{2000}"), steps("c{2000}")];
    assert!(steps("a{2000}") < first[0] / 10 && steps("c{2000}") < first[1] / 10);
}

#[test]
fn a_look_up_in_a_list_does_not_depend_on_its_length() {
    let constants = || (0..100_000).map(|n| Literal::from(n * 2).into()).collect::<Vec<Term>>();
    let cx = Counter::new();
    let mut list = None;
    let held = allocation_counter::measure(|| list = List::new(constants(), &cx).ok()).bytes_current
        as usize;
    assert!(held <= cx.bytes.get(), "it holds {held} bytes");
    let list = list.unwrap();
    for n in 0..100_000 {
        let operand = crate::Number::Double(f64::from(n)).into();
        assert_eq!(list.contains(&operand, &Counter::with_limits(0, 1000)), Ok(n % 2 == 0));
    }
}
