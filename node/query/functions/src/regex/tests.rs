//! Patterns against the rules of XPath, the matchers against each other, and both against the
//! `regex` crate.

use super::compare_matchers;
use crate::tests::{Counter, call, function};
use crate::{Call, Cell, Error, Kernel, Test, Unlimited};
use oxrdf::{Literal, Term};
use rand::prelude::*;

fn run(name: &str, arguments: &[&str], are_constants: bool) -> Result<String, Error> {
    let arguments: Vec<Term> = arguments.iter().map(|text| Literal::from(*text).into()).collect();
    let result = call(function(name), &arguments, are_constants, &Counter::new())?;
    Ok(Cell::Owned(result).literal().unwrap().value().to_owned())
}

/// A pattern, its flags, texts that it matches, and texts that it does not match.
type Case<'c> = (&'c str, &'c str, &'c [&'c str], &'c [&'c str]);

#[track_caller]
fn check(cases: &[Case<'_>]) {
    for (pattern, flags, matching, others) in cases {
        for text in matching.iter().chain(*others) {
            let expected = Ok(matching.contains(text).to_string());
            assert_eq!(
                run("REGEX", &[text, pattern, flags], true),
                expected,
                "{pattern} {flags} in {text:?}"
            );
            compare_matchers(pattern, flags, text, &Unlimited).unwrap();
        }
    }
}

#[test]
fn patterns_mean_what_xpath_says() {
    check(&[
        ("", "", &["", "a"], &[]),
        ("a|", "", &["b"], &[]),
        ("^a.c$", "", &["abc", "a𐐷c"], &["a\nc", "a\rc", "abc\n", "xabc"]),
        ("a.c", "s", &["a\nc", "a\rc"], &["ac"]),
        ("^b$", "m", &["a\nb\nc", "b\n"], &["a\rb", "ab"]),
        ("^$", "m", &["", "a\n\nb"], &["a\n"]),
        ("^ab{2}c{1,}d{0,2}$", "", &["abbc", "abbccdd"], &["abc", "abb", "abbcddd"]),
        (r"^\w+$", "", &["é1", "a+$"], &["a_b", "a-b", "a b"]),
        (r"^\d\s\S\D$", "", &["٣\tab"], &["1\u{a0}ab", "1 a1"]),
        (r"^\i\c*$", "", &["_a-1.b:", "é"], &["1a", "a b"]),
        (r"^\I\C$", "", &["1 "], &["a ", "1a"]),
        (r"^\p{Lu}\P{L}\p{Zl}$", "", &["É1\u{2028}"], &["é1\u{2028}", "Éa\u{2028}"]),
        (r"^\p{IsBasicLatin}\p{IsLatin-1Supplement}\P{IsGreek}$", "", &["aéa"], &["ééa", "aéα"]),
        ("[a-z-[aeiou]]", "", &["b"], &["a", "-"]),
        ("[^a-z-[0-9-[5]]]", "", &["5", "é"], &["a", "4"]),
        (r"[\p{L}-[\p{Ll}]]", "", &["É"], &["é", "1"]),
        (r"^[-a][a-][\^\-\]][.&&$]$", "", &["--]&", "aa^."], &["aa^b"]),
        (r"(n)\1", "", &["anna"], &["ana"]),
        (r#"^(['"]).*\1$"#, "", &["'a'"], &["'a\""]),
        (r"^(?:(a)|b)\1c$", "", &["aac", "bc"], &["ac"]),
        (r"^(a)\10$", "", &["aa0"], &["aa"]),
        (r"^(a)(b)(c)(d)(e)(f)(g)(h)(i)(j)\10$", "", &["abcdefghijj"], &["abcdefghija0"]),
        (r"^(a*)*(?:\1)*b$", "", &["aab", "b"], &["aac"]),
        (r"([md])[aeiou]\1", "i", &["Mum", "DUD"], &["Mud"]),
        ("[A-Z]é", "i", &["aÉ", "\u{212a}é"], &["1é"]),
        ("[A-Z-[IO]]", "i", &["b"], &["i", "O"]),
        ("[^Q]", "i", &["a"], &["q"]),
        (r"\p{Lu}", "i", &["A"], &["a"]),
        ("hello world", "x", &["helloworld"], &["hello world"]),
        (r"hello\ sworld", "x", &["hello world"], &["helloworld"]),
        ("a [ ] b{ 1 0 } #", "x", &["a bbbbbbbbbb#"], &["abbbbbbbbbb#", "a bbbbbbbbbb"]),
        (r"a.*( \", "qix", &[r"A.*( \"], &["ab"]),
    ]);
}

#[test]
fn habits_of_other_dialects_are_accepted() {
    check(&[
        (r"\bé\w*\b", "", &["un été", "été"], &["café", "_é"]),
        (r"a\B", "", &["ab"], &["a b"]),
        (r"\Aa\z", "m", &["a"], &["a\n"]),
        ("(?i)ab", "", &["AB"], &[]),
        ("(?:a(?i)b)c(?i:d)(?-i)e", "", &["aBcDe"], &["ABcde", "abCde", "abcdE"]),
        (r"(?<x>a)(?P<y>b)\2", "", &["abb"], &["aba"]),
        (r#"\/\#\"\ \_\<"#, "", &["/#\" _<"], &[]),
        (r"\x41\u0042\x{1F600}[\x00-\x1f]", "", &["AB😀\n"], &["AB😀 "]),
        (r"^[\w-.]+$", "", &["a-b.c"], &["a,b"]),
        (r"^[a-c-e]$", "", &["-", "e"], &["d"]),
        (r"\[[^]]+]}", "", &["[a]}"], &["[]}"]),
        (r"^[[:alpha:]_]\pL\p{Greek}$", "", &["_éα"], &["ééα", "aaa"]),
    ]);
}

#[test]
fn large_counts_work() {
    let letters = |count| "é".repeat(count);
    for (pattern, most) in [
        (r"^\w{3,30}$", 30),
        (r"^\w{1,255}$", 255),
        (r"^\p{L}{2,1000}$", 1000),
        ("^.{0,5000}$", 5000),
    ] {
        check(&[(pattern, "", &[&letters(most), "anna"], &[&letters(most + 1)])]);
    }
}

#[test]
fn replacements_mean_what_xpath_says() {
    for (text, pattern, replacement, flags, expected) in [
        ("abracadabra", "bra", "*", "", "a*cada*"),
        ("abracadabra", "a.*a", "*", "", "*"),
        ("abracadabra", "a.*?a", "*", "", "*c*bra"),
        ("abracadabra", "a(.)", "a$1$1", "", "abbraccaddabbra"),
        ("AAAA", "A+?", "b", "", "bbbb"),
        ("darted", "^(.*?)d(.*)$", "$1c$2", "", "carted"),
        ("abcd", "(ab)|(a)", "[1=$1][2=$2]", "", "[1=ab][2=]cd"),
        ("2024-05-06", "^(.+)$", "$1T00:00:00", "", "2024-05-06T00:00:00"),
        ("12 USD", "([0-9]+) USD", r"\$$1\\", "", r"$12\"),
        ("a", "(a)", "$10|$01|$2|$23|$0|${1}0", "", "a0|a||3|a|a0"),
        ("abcdefghij", "(a)(b)(c)(d)(e)(f)(g)(h)(i)(j)", "$10$11", "", "ja1"),
        ("aab", r"(a)\1b*", "$2", "", ""),
        ("a.b", ".", r"$1\", "q", r"a$1\b"),
        ("aéAÉ", "é", "e", "i", "aeAe"),
        ("é é", r"\b", "|", "", "|é| |é|"),
        ("aaa", "^a", "b", "", "baa"),
        ("éaéaéa", "éa$", "", "", "éaéa"),
        ("abc", "x", "y", "", "abc"),
    ] {
        for are_constants in [true, false] {
            let result = run("REPLACE", &[text, pattern, replacement, flags], are_constants);
            assert_eq!(result.as_deref(), Ok(expected), "{pattern} {replacement}");
        }
    }
}

#[test]
fn invalid_constants_are_refused_and_invalid_data_is_an_error_of_its_row() {
    for (pattern, replacement, flags, reason) in [
        ("éa(?=b)", "", "", "`éa(?=b)` is invalid at character 3: XPath has no look-ahead"),
        ("(?<!a)b", "", "", "look-behind"),
        ("(?>a)", "", "", "no such group"),
        ("a(b", "", "", "character 2: `(` is not closed"),
        ("a)", "", "", "character 2: `)` closes no group"),
        ("[a", "", "", "`[` is not closed"),
        ("[]", "", "", "`[` is not closed"),
        ("[a[b]]", "", "", "`[` stands in a class"),
        ("[a-[b]c]", "", "", "last part of its class"),
        ("[z-a]", "", "", "ends before it begins"),
        (r"[a-\d]", "", "", "ends with one character"),
        ("*a", "", "", "`*` has nothing to repeat"),
        ("a++", "", "", "follows another quantifier"),
        ("a{,2}", "", "", "a count is"),
        ("a{3,2}", "", "", "first count is greater"),
        (r"(a\1)", "", "", "refers to no group"),
        (r"\Qa\E", "", "", r"no escape `\Q`"),
        (r"a\", "", "", "nothing follows the backslash"),
        (r"\p{IsNowhere}", "", "", "no such category or block"),
        (r"\uD800", "", "", "not the code of a character"),
        ("a", "", "u", "`u` is not a flag"),
        ("a*", "", "", "matches the empty text"),
        ("a", "5$", "", "the replacement `5$` is invalid at character 2: `$` needs"),
        ("a", "$x", "", "`$` needs"),
        ("a", r"\1", "", "`$1` for a group"),
    ] {
        let arguments = ["no match", pattern, replacement, flags];
        let refusal = run("REPLACE", &arguments, true);
        assert!(
            matches!(&refusal, Err(Error::Refused(text)) if text.contains(reason)),
            "{pattern}: {refusal:?}"
        );
        assert_eq!(run("REPLACE", &arguments, false), Err(Error::Type), "{pattern}");
    }
}

#[test]
fn a_constant_is_refused_when_other_arguments_come_from_the_data() {
    let cx = Counter::new();
    let constant = Term::from(Literal::from("("));
    let regex = function("REGEX");
    assert!(matches!(regex.prepare(&[None, None, Some(&constant)], &cx), Err(Error::Refused(_))));
    assert!(matches!(
        regex.prepare(&[None, Some(&Literal::from(1).into())], &cx),
        Err(Error::Refused(_))
    ));
    let call = regex.prepare(&[None, Some(&constant), None], &cx).unwrap();
    let with_flags = |flags| {
        call.evaluate(["(", "(", flags].into_iter().map(Cell::from).collect(), &cx).map(Cell::truth)
    };
    assert_eq!(with_flags("q"), Ok(Some(true)));
    assert!(matches!(with_flags(""), Err(Error::Refused(_))));
}

#[test]
fn patterns_beyond_a_limit_fail_the_query() {
    let nested = |depth| format!("{}a{}", "(b|".repeat(depth), ")*".repeat(depth));
    for (pattern, reason) in [
        ("(a{1000}){1000}".into(), "when its counts are written out"),
        ("(?:(?:){999999}){999999}".into(), "when its counts are written out"),
        ("a{99999999999999999999}".into(), "when its counts are written out"),
        ("a".repeat((1 << 20) + 1), "longer than 1 MiB"),
        ("()".repeat(10_001), "more than 10000 groups"),
        (r"\p{Alphabetic}".repeat(1000), "ranges in its classes"),
        (nested(257), "more than 256 levels"),
        ("[a-".repeat(100_000), "more than 256 levels"),
        (r"(a+)+\1b".into(), "takes too many steps"),
    ] {
        let failure = run("REGEX", &[&"a".repeat(50), &pattern], false);
        assert!(
            matches!(&failure, Err(Error::TooLarge(text)) if text.contains(reason)),
            "{reason}: {failure:?}"
        );
    }
    let deepest = std::thread::Builder::new()
        .stack_size(512 << 10)
        .spawn(move || run("REGEX", &["a", &nested(256)], true));
    assert_eq!(deepest.unwrap().join().unwrap().unwrap(), "true");
}

#[test]
#[ignore = ".ci/long large"]
fn matches_that_are_too_long_for_the_backtracker_are_found() {
    let long = "ab".repeat(400_000);
    let text = format!("x{long}y x{long}z");
    assert!(
        run("REPLACE", &[&text, "x((?:a|b)*)(y)", "$2$1"], true) == Ok(format!("y{long} x{long}z"))
    );
    compare_matchers("(a|b)+(z)", "", &text, &Unlimited).unwrap();
}

#[test]
fn a_stopped_search_can_be_repeated() {
    let pattern = Term::from(Literal::from(r"a[ab]{3}é\b"));
    let call = function("REGEX").prepare(&[None, Some(&pattern)], &Counter::new()).unwrap();
    let mut stops = 0;
    for steps in (0..10_000).step_by(50) {
        for (text, expected) in [("bababbbé ", true), ("abbbbé abbbéa", false)] {
            match test_of(&call).evaluate(text.as_bytes(), &Counter::with_limits(0, steps)) {
                Err(Error::Stopped) => stops += 1,
                result => assert_eq!(result.map(Cell::truth), Ok(Some(expected))),
            }
        }
    }
    assert!((1..200).contains(&stops), "{stops}");
}

/// A pattern that means the same in the `regex` crate, and whether it can match the empty text.
fn random_pattern(random: &mut StdRng, depth: usize, repeats_empty: bool) -> (String, bool) {
    let part = |random: &mut StdRng| random_pattern(random, depth - 1, repeats_empty);
    match if depth == 0 { 0 } else { random.random_range(0..8) } {
        0 if random.random_bool(0.2) => {
            (["^", "$", r"\b", r"\B", ""].choose(random).unwrap().to_string(), true)
        }
        0 => (
            ["a", "a", "b", "é", "ab", ".", "[ab]", "[^a]", r"\s", r"\p{Lu}"]
                .choose(random)
                .unwrap()
                .to_string(),
            false,
        ),
        1..=3 => {
            let [(a, a_is_empty), (b, b_is_empty)] = [part(random), part(random)];
            (a + &b, a_is_empty && b_is_empty)
        }
        4 | 5 => {
            let [(a, a_is_empty), (b, b_is_empty)] = [part(random), part(random)];
            (format!("({a}|{b})"), a_is_empty || b_is_empty)
        }
        _ => {
            let (body, is_empty) = part(random);
            let counts = [
                ("?", true),
                ("*", true),
                ("+", false),
                ("{2}", false),
                ("{0,2}", true),
                ("{2,}", false),
            ];
            let (count, is_optional) = if is_empty && !repeats_empty {
                counts[0]
            } else {
                *counts.choose(random).unwrap()
            };
            let reluctant = if random.random_bool(0.3) { "?" } else { "" };
            (format!("({body}){count}{reluctant}"), is_empty || is_optional)
        }
    }
}

fn random_text(random: &mut StdRng) -> String {
    (0..random.random_range(0..12))
        .map(|_| ['a', 'a', 'a', 'b', 'b', 'é', 'É', ' ', '\n'].choose(random).unwrap())
        .collect()
}

#[test]
fn the_matchers_agree() {
    let random = &mut StdRng::seed_from_u64(1);
    for _ in 0..3000 {
        let (pattern, _) = random_pattern(random, 4, true);
        let flags = ["", "i", "m", "s"].choose(random).unwrap();
        for _ in 0..5 {
            let text = random_text(random);
            compare_matchers(&pattern, flags, &text, &Unlimited).unwrap();
            // A reference to an empty group changes only how the pattern is run.
            let with_reference = run("REGEX", &[&text, &format!(r"()\1{pattern}"), flags], true);
            assert_eq!(
                with_reference,
                run("REGEX", &[&text, &pattern, flags], true),
                "{pattern} in {text:?}"
            );
        }
    }
}

#[test]
fn the_regex_crate_agrees() {
    let random = &mut StdRng::seed_from_u64(2);
    for _ in 0..500 {
        // Dialects differ in the groups of a loop whose body can be empty.
        let (pattern, is_empty) = random_pattern(random, 4, false);
        let theirs = regex::Regex::new(&pattern).unwrap();
        let constant = Term::from(Literal::from(pattern.as_str()));
        let ours = function("REGEX").prepare(&[None, Some(&constant)], &Counter::new()).unwrap();
        for _ in 0..20 {
            let text = random_text(random);
            let found = test_of(&ours).evaluate(text.as_bytes(), &Unlimited).unwrap().truth();
            assert_eq!(found, Some(theirs.is_match(&text)), "{pattern} in {text:?}");
            if !is_empty {
                let expected = theirs.replace_all(&text, "<$0,$1,$2,$3>");
                let replaced = run("REPLACE", &[&text, &pattern, "<$0,$1,$2,$3>"], true);
                assert_eq!(replaced.as_deref(), Ok(&*expected), "{pattern} in {text:?}");
            }
        }
    }
}

fn test_of(call: &Call) -> &Test {
    let Some(Kernel::Test(test)) = call.kernel() else { panic!("a constant pattern has a kernel") };
    test
}
