//! What holds for all arguments, tried with seeded random ones.

use super::{Counter, call, function, term};
use crate::{
    Cell, Error, Kernel, List, Name, Number, Operator, Unlimited, Value, Volatility, all, binary,
    minus, sort_key,
};
use oxrdf::{Literal, Term};
use rand::prelude::*;
use spargebra::algebra::Expression;
use sparopt::algebra::Expression as Plan;
use std::sync::LazyLock;

/// Terms of all kinds, with the extremes of each datatype.
static TERMS: LazyLock<Vec<Term>> = LazyLock::new(|| {
    let plain = "'' 'a' 'ab' 'en' 'en-US' '*' 'ltr' '1' '1.5' 'true' 'é' 'a'@en 'ab'@en 'a'@de ''@en 'a'@en--rtl :a :b BNODE()
        0 1 2 3 -1 1.0 2.5 -2.5 0.1 1e0 0.1e0 -0e0 2.5e0 true false 'a'^^:t 'b'^^:t 'x'^^xsd:integer
        TRIPLE(:a,:b,1) TRIPLE(:a,:b,1.0) TRIPLE(:a,:b,'a'^^:t) TRIPLE(:b,:b,TRIPLE(:a,:b,1))";
    let typed = [
        (
            "integer",
            "01 16777217 9007199254740993 9223372036854775807 -9223372036854775808 \
             99999999999999999999",
        ),
        ("float", "0.1 1 16777216 NaN INF"),
        ("double", "9007199254740992 1.7e308 5e-324 NaN INF -INF"),
        ("byte", "1 -128"),
        ("boolean", "1"),
        (
            "date",
            "2024-01-01 2024-01-01Z 2024-01-02+14:00 2024-03-01 5000000000000-01-01 \
             -5000000000000-01-01",
        ),
        (
            "dateTime",
            "2024-01-01T00:00:00 2024-01-01T00:00:00Z 2024-01-01T10:20:30.5-05:00 \
             2024-01-01T24:00:00",
        ),
        (
            "dateTime",
            "5391559471919-03-30T14:08:51Z -5391559471918-10-04T09:51:09Z \
             9223372036854775807-12-31T24:00:00",
        ),
        ("dateTime", "-9223372036854775807-01-01T00:00:00"),
        ("time", "00:00:00 23:00:00-14:00"),
        ("gYear", "2024 2024Z 9223372036854775807"),
        ("duration", "P1M P30D P1M1D -P1Y P9223372036854775807M -P9223372036854775807M"),
        ("yearMonthDuration", "P1M P768614336404564650Y -P9223372036854775808M"),
        (
            "dayTimeDuration",
            "PT0S PT1H P30D -PT14H PT170141183460469231731S -PT170141183460469231731S",
        ),
    ];
    let literals = typed.into_iter().flat_map(|(datatype, forms)| {
        forms.split(' ').map(move |lexical| term(&format!("'{lexical}'^^xsd:{datatype}")))
    });
    plain.split_whitespace().map(term).chain(literals).collect()
});

fn cell(term: &Term) -> Cell<'_> {
    Cell::Borrowed(term.as_ref())
}

/// Any term, or a random string.
fn argument(random: &mut StdRng) -> Term {
    if random.random_bool(0.6) {
        return TERMS.choose(random).unwrap().clone();
    }
    let letters = ['a', 'a', 'b', 'A', 'é', 'ß', 'Σ', '𐐷', ' ', '1', '-', '/'];
    let text: String =
        (0..random.random_range(0..6)).map(|_| letters.choose(random).unwrap()).collect();
    if random.random_bool(0.2) {
        Literal::new_language_tagged_literal_unchecked(text, "en").into()
    } else {
        Literal::from(text).into()
    }
}

#[test]
fn no_function_or_operator_panics() {
    let cx = Counter::new();
    let random = &mut StdRng::seed_from_u64(1);
    for function in
        all().filter(|function| !function.is_evaluated_by_engine() && !function.is_spatial())
    {
        let mut results = 0;
        for count in function.arity.clone().take_while(|count| *count <= 4) {
            let cases: Vec<Vec<Term>> = match count {
                0 => vec![vec![]],
                1 => TERMS.iter().map(|a| vec![a.clone()]).collect(),
                2 => TERMS
                    .iter()
                    .flat_map(|a| TERMS.iter().map(|b| vec![a.clone(), b.clone()]))
                    .collect(),
                _ => (0..2000).map(|_| (0..count).map(|_| argument(random)).collect()).collect(),
            };
            results += cases
                .iter()
                .filter(|arguments| call(function, arguments, true, &cx).is_ok())
                .count();
        }
        let needs_a_direction = function.name == Name::Keyword("STRLANGDIR");
        assert!(results > 0 || needs_a_direction, "{function:?} never has a result");
    }
    for a in TERMS.iter() {
        drop(minus(cell(a)).map(Cell::into_term));
        for b in TERMS.iter() {
            for operator in
                [Operator::Add, Operator::Subtract, Operator::Multiply, Operator::Divide]
            {
                if let Ok(result) = binary(operator, cell(a), cell(b), &cx).map(Cell::into_term) {
                    assert!(
                        Value::of(&result).is_some(),
                        "{a} {operator:?} {b} is {result}, which can't be read"
                    );
                }
            }
        }
    }
}

#[test]
fn kernels_equal_their_plain_forms() {
    let cx = Counter::new();
    let random = &mut StdRng::seed_from_u64(2);
    let mut with_kernels = std::collections::HashSet::new();
    let texts = [
        "",
        "a",
        "Straße",
        "ΟΔΟΣ ΟΔΟΣ",
        "İé😀b",
        "a text that is longer than a short one, with a b",
    ];
    let arguments_of = |count: usize, random: &mut StdRng| {
        let text = |random: &mut StdRng| Term::from(Literal::from(*texts.choose(random).unwrap()));
        let mut arguments = vec![if random.random() { argument(random) } else { text(random) }];
        while arguments.len() < count {
            arguments.push(match random.random_range(0..3) {
                0 => argument(random),
                1 => text(random),
                _ => Literal::from(random.random_range(-3..9)).into(),
            });
        }
        arguments
    };
    for function in all().filter(|function| !function.is_spatial()) {
        for count in
            (1..=3).filter(|count| function.arity.contains(count)).flat_map(|count| [count; 600])
        {
            let arguments = arguments_of(count, random);
            let mut constants: Vec<_> = arguments.iter().map(Some).collect();
            constants[0] = None;
            let Ok(prepared) = function.prepare(&constants, &cx) else { continue };
            let first = cell(&arguments[0]);
            let Some((kernel, text)) = prepared.kernel().zip(first.text()) else { continue };

            let bytes = text.value().as_bytes();
            let plain = call(function, &arguments, false, &cx);
            match kernel {
                Kernel::Test(test) => {
                    assert_eq!(
                        test.evaluate(bytes, &cx).map(Cell::into_term),
                        plain,
                        "{function:?} {arguments:?}"
                    );
                }
                Kernel::Rewrite(rewrite) => {
                    let Ok(Term::Literal(plain)) = plain else {
                        panic!("{function:?} {arguments:?} is {plain:?}")
                    };
                    for input in [bytes.into(), bytes.to_vec().into()] {
                        let found = rewrite.evaluate(input, &cx).unwrap().unwrap();
                        assert_eq!(*found, *plain.value().as_bytes(), "{function:?} {arguments:?}");
                    }
                }
            }
            with_kernels.insert(function.name);
        }
    }
    assert_eq!(with_kernels.len(), 20, "{with_kernels:?}");
}

#[test]
fn a_list_has_the_result_of_comparing_with_each_constant() {
    let random = &mut StdRng::seed_from_u64(3);
    let is_served = |term: &&Term| crate::values::check_served(&cell(term)).is_ok();
    for round in 0..1500 {
        let constants = Vec::from_iter(TERMS.sample(random, round % 9).filter(is_served).cloned());
        let list = List::new(constants.clone(), &Unlimited).unwrap();
        for operand in TERMS.iter().filter(is_served) {
            let equal = |constant| {
                binary(Operator::Equal, cell(operand), cell(constant), &Unlimited).ok()?.truth()
            };
            let results: Vec<_> = constants.iter().map(equal).collect();
            let found = results.contains(&Some(true));
            let expected =
                if found || !results.contains(&None) { Ok(found) } else { Err(Error::Type) };
            assert_eq!(
                list.contains(&cell(operand), &Unlimited),
                expected,
                "{operand} IN {constants:?}"
            );
        }
    }
}

#[test]
fn what_is_less_is_sorted_first() {
    for a in TERMS.iter() {
        for b in TERMS.iter() {
            let is_less = binary(Operator::Less, cell(a), cell(b), &Unlimited)
                .is_ok_and(|less| less.is_true().unwrap());
            // The longest durations have the same key.
            let is_duration = matches!(Value::of(a), Some(Value::Duration(_)));
            assert!(
                !is_less
                    || sort_key(a) < sort_key(b)
                    || (is_duration && sort_key(a) == sort_key(b)),
                "{a} < {b}"
            );
        }
    }
}

/// The result of spareval for a function of SPARQL or a cast.
fn by_spareval(template: &Expression, arguments: &[Term]) -> Option<Term> {
    let variables: Vec<_> =
        (0..arguments.len()).map(|i| oxrdf::Variable::new_unchecked(format!("v{i}"))).collect();
    let bindings = variables.iter().zip(arguments.iter().cloned());
    let mut operands = variables.iter().cloned().map(Into::into);
    let call = match template {
        Expression::FunctionCall(function, _) => {
            Plan::FunctionCall(function.clone(), operands.collect())
        }
        _ => Plan::SameTerm(Box::new(operands.next()?), Box::new(operands.next()?)),
    };
    spareval::QueryEvaluator::new().evaluate_expression(&call, bindings)
}

/// Where spareval is no guide, and why.
fn departure(name: &str, arguments: &[Term]) -> Option<&'static str> {
    let cells: Vec<_> = arguments.iter().map(cell).collect();
    let values: Vec<Value> = arguments.iter().filter_map(Value::of).collect();
    let is_canonical = |term: &Term| Value::of(term).is_none_or(|value| value.to_term() == *term);
    let is_extreme =
        |value: &Value| value.to_string().bytes().filter(u8::is_ascii_digit).count() > 6;
    let is_date_time =
        |value: &Value| matches!(value, Value::Moment(moment) if moment.datatype() == "dateTime");
    let has_value = |kind: fn(&Value) -> bool| values.iter().any(kind);
    Some(match name {
        _ if !arguments.iter().all(is_canonical) => {
            "it forgets lexical forms and derived datatypes"
        }
        _ if values.iter().any(|value| !is_date_time(value) && is_extreme(value)) => {
            "its numbers have fixed sizes"
        }
        _ if has_value(|value| matches!(value, Value::Duration(_))) => "it has no durations",
        _ if values
            .iter()
            .any(|value| matches!(value, Value::Moment(_)) && !is_date_time(value)) =>
        {
            "it has no dates"
        }
        "SUBSTR" if cells[1..].iter().any(|cell| cell.integer().is_none_or(|n| n < 1)) => {
            "it takes only positive integers, where XPath takes all numbers"
        }
        "OBJECT" if arguments[0].to_string().contains("1.0") => {
            "it forgets lexical forms in triple terms, too"
        }
        "xsd:decimal" if has_value(|value| matches!(value, Value::Number(Number::Float(_)))) => {
            "it takes 18 digits of a float, where we take the fewest that stand for it"
        }
        _ if name.starts_with("xsd:")
            && cells[0].simple().is_some_and(|text| text != text.trim()) =>
        {
            "it does not remove the spaces around a lexical form"
        }
        "xsd:string" if cells[0].text().is_none() && values.is_empty() => {
            "it casts no unknown datatypes"
        }
        _ => return None,
    })
}

#[test]
fn functions_agree_with_spareval() {
    let cx = Counter::new();
    let random = &mut StdRng::seed_from_u64(4);
    // Regular expressions have their own tests, and spareval lacks ADJUST.
    let others = ["REGEX", "REPLACE", "ADJUST"];
    let keywords = all().filter(|function| {
        let is_plain =
            function.volatility == Volatility::Immutable && !function.is_evaluated_by_engine();
        is_plain && matches!(function.name, Name::Keyword(keyword) if !others.contains(&keyword))
    });
    let casts = [
        "xsd:string",
        "xsd:boolean",
        "xsd:integer",
        "xsd:decimal",
        "xsd:float",
        "xsd:double",
        "xsd:dateTime",
    ];
    let mut wrong = Vec::new();
    for name in keywords.map(|function| function.name.as_str()).chain(casts) {
        let mut compared = 0;
        for count in function(name).arity.clone().take_while(|count| *count <= 3) {
            let variables: Vec<_> = (0..count).map(|i| format!("?v{i}")).collect();
            let template = super::parse(&format!("{name}({})", variables.join(", ")));
            for _ in 0..1000 {
                let mut arguments: Vec<Term> = (0..count).map(|_| argument(random)).collect();
                if name == "SUBSTR" {
                    arguments[1..].fill_with(|| Literal::from(random.random_range(0..7)).into());
                }
                if departure(name, &arguments).is_some() {
                    continue;
                }
                compared += 1;
                let ours = call(function(name), &arguments, false, &cx).ok();
                let theirs = by_spareval(&template, &arguments);
                if ours != theirs {
                    let arguments: Vec<_> = arguments.iter().map(Term::to_string).collect();
                    wrong.push(format!(
                        "{name}({}) is {}, not {}",
                        arguments.join(", "),
                        super::short(ours),
                        super::short(theirs)
                    ));
                }
            }
        }
        assert!(compared > 200, "{name} was compared {compared} times");
    }
    wrong.sort();
    wrong.dedup();
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}
