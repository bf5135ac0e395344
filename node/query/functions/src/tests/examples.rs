//! What each function returns, mostly at the edges that the specifications of SPARQL and XPath
//! describe.

use super::{Counter, call, check, function, short, term};
use crate::{Aggregate, Error, Name, Unlimited, all, by_iri, by_keyword, manual};

#[test]
fn functions_are_found_by_their_names() {
    let manual = manual();
    for entry in all() {
        let found = match entry.name {
            Name::Keyword(keyword) => by_keyword(&keyword.to_lowercase()),
            Name::Iri(iri) => by_iri(iri),
        };
        assert!(std::ptr::eq(found.unwrap(), entry), "{entry:?} has two entries");
        let local = entry.name.as_str().rsplit(['#', '/']).next().unwrap();
        assert!(manual.contains(&format!("{local}`")) && !entry.summary.is_empty(), "{entry:?}");
    }
    assert_eq!(by_keyword("uri"), by_keyword("IRI"));
    assert_eq!(by_keyword("ISURI").unwrap().name, Name::Keyword("isIRI"));
    assert_eq!(
        by_iri("http://jena.hpl.hp.com/ARQ/function#localname"),
        Some(function("afn:localname"))
    );
    for unknown in ["", "STR ", "SUM", "ENCODE_FOR_URI_OR_IRI", "ſtr"] {
        assert_eq!(by_keyword(unknown), None);
    }
    assert!(manual.contains("| `STRLEN`, `fn:string-length` | 1 | the number of characters |"));
    assert!(matches!(function("STRLEN").prepare(&[], &Counter::new()), Err(Error::Refused(_))));
}

#[test]
fn terms_are_tested_taken_apart_and_made() {
    check(
        r#"
        isIRI(:a) => true
        isLITERAL(1 + 1) => true
        isBLANK(BNODE()) => true
        isNUMERIC('1200'^^xsd:byte) => false
        isNUMERIC(18446744073709551616) => true
        hasLANG(:a) => false
        hasLANGDIR('a'@en--rtl) => true
        LANGDIR('a'@en--rtl) => rtl
        LANG(UCASE('a'@en)) => en
        LANG(1 + 1) =>
        LANG(:a) => -
        STR('01'^^xsd:integer) => 01
        STR(1.50 + 1) => 2.5
        STR(BNODE()) => -
        DATATYPE(1 < 2) = xsd:boolean => true
        DATATYPE('a'@en) => <http://www.w3.org/1999/02/22-rdf-syntax-ns#langString>
        sameTerm('01'^^xsd:integer, 1) => false
        sameTerm(1 + 0, 1) => true
        IRI('../c') => <:c>
        IRI('a b') => -
        IRI('a'@en) => -
        STRDT('01', xsd:int) => 01^^int
        STRDT('a', <http://www.w3.org/1999/02/22-rdf-syntax-ns#langString>) => -
        STRLANG('a', 'en-US') => "a"@en-us
        STRLANG('a', '') => -
        STRLANGDIR('a', 'ar', 'rtl') => "a"@ar--rtl
        STRLANGDIR('a', 'ar', 'RTL') => -
        UUID() => <urn:uuid:ffffffff-ffff-4fff-bfff-ffffffffffff>
        OBJECT(TRIPLE(:a, :b, 01)) => 01
        SUBJECT(TRIPLE(:a, :b, 1)) => <:a>
        TRIPLE(1, :b, 1) => -
        TRIPLE(TRIPLE(:a, :b, 1), :b, 1) => -
        afn:localname(<http://example.com/a#b-1>) => b-1
        afn:localname(<http://example.com/12ab>) => ab
        afn:localname(<urn:isbn:123>) =>
        afn:namespace(<urn:x:été>) => urn:x:
        afn:localname('a') => -
        "#,
    );
    let label = |text, solution| {
        let solution = oxrdf::BlankNode::new_unchecked(solution).into();
        call(function("BNODE"), &[term(text), solution], false, &Counter::new()).unwrap()
    };
    assert_eq!(label("'a'", "s"), label("'a'", "s"));
    assert!(label("'a'", "s") != label("'b'", "s") && label("'a'", "s") != label("'a'", "t"));
}

#[test]
fn texts_are_searched_cut_and_joined() {
    check(
        r#"
        STRLEN('é𐐷'@fr) => 2
        CONTAINS('abc'@en, 'b') => true
        CONTAINS('abc', 'b'@en) => -
        STRSTARTS('abc'@en, 'a'@de) => -
        STRENDS('abc'@en--ltr, 'c'@en) => -
        STRBEFORE('abc'@en, 'bc') => "a"@en
        STRBEFORE('abc'@en, '') => ""@en
        STRBEFORE('abc'@en, 'z') =>
        STRAFTER(UCASE('abc'@en), '') => "ABC"@en
        fn:substring-after('tattoo', 'tat') => too
        SUBSTR('éabc'@fr, 2, 2) => "ab"@fr
        SUBSTR('12345', 0, 3) => 12
        SUBSTR('12345', 5, -3) =>
        SUBSTR('12345', -3, 5) => 1
        SUBSTR('12345', 99999999999999999999) =>
        SUBSTR('12345', '2') => -
        fn:substring('12345', 1.5, 2.6) => 234
        fn:substring('12345', 0e0 / 0, 3) =>
        fn:substring('12345', -42, 1e0 / 0) => 12345
        fn:substring('12345', -1e0 / 0, 1e0 / 0) =>
        CONCAT() =>
        CONCAT('a'@en, 'b'@en) => "ab"@en
        CONCAT('a'@en, 'b') => ab
        CONCAT('a'@en--ltr, 'b'@en) => ab
        CONCAT('a', 1) => -
        fn:concat('a'@en, 01, true) => a1true
        fn:compare('abc', 'abd') => -1
        fn:codepoint-equal('a', 'a'@en) => true
        LANGMATCHES('en-US', 'EN') => true
        LANGMATCHES('eng', 'en') => false
        LANGMATCHES('de-Latn-DE', 'de-DE') => false
        LANGMATCHES('', '*') => false
        UCASE('straße'@de) => "STRASSE"@de
        LCASE('ΟΔΟΣ ΣΑΣ') => οδος σας
        ENCODE_FOR_URI('Los Ángeles/~'@es) => Los%20%C3%81ngeles%2F~
        fn:iri-to-uri('http://a/~bébé %20<') => http://a/~b%C3%A9b%C3%A9%20%20%3C
        fn:escape-html-uri('a é') => a %C3%A9
        fn:normalize-space(' a \t\n b ') => a b
        STRLEN(fn:normalize-unicode('e\u0301')) => 1
        STRLEN(fn:normalize-unicode('é', ' nfd ')) => 2
        fn:normalize-unicode('ﬁ', 'NFKC') => fi
        fn:normalize-unicode('a', 'other') => -
        fn:translate('--aaa--', 'abc-', 'ABC') => AAA
        fn:translate('aé', 'aaé', 'xyz') => xz
        MD5('abc') => 900150983cd24fb0d6963f7d28e17f72
        SHA1('abc') => a9993e364706816aba3e25717850c26c9cd0d89d
        SHA256('abc'@en) => -
        "#,
    );
}

#[test]
fn numbers_are_rounded_and_computed() {
    check(
        r#"
        9223372036854775807 + 1 => 9223372036854775808
        18446744073709551616 / 2 => 9223372036854775808^^decimal
        1 / 0 => -
        1e0 / 0 => INF^^double
        ABS(-18446744073709551616) => 18446744073709551616
        ROUND(-2.5) => -2^^decimal
        FLOOR(-2.5e0) => -3^^double
        fn:ceiling(-10.5) => -10^^decimal
        fn:round(1.125, 2) => 1.13^^decimal
        fn:round(-1.125, 2) => -1.12^^decimal
        fn:round(8452, -2) => 8500
        fn:round(35.425e0, 2) => 35.42^^double
        fn:round(-0.4e0) => -0^^double
        fn:round(1.5, 99999999999999999999) => 1.5^^decimal
        fn:round(1.5, -99999999999999999999) => 0^^decimal
        fn:round(1.5, 1.0) => -
        fn:round-half-to-even(0.5) => 0^^decimal
        fn:round-half-to-even(1.5) => 2^^decimal
        fn:round-half-to-even(-2.5) => -2^^decimal
        fn:round-half-to-even(-1.5) => -2^^decimal
        fn:round-half-to-even(3.567812e+3, 2) => 3567.81^^double
        fn:round-half-to-even(35612.25, -2) => 35600^^decimal
        fn:round-half-to-even(xsd:float(150.015), 2) => 150.01^^float
        RAND() < 1 => true
        math:sqrt(16) => 4^^double
        math:sqrt(-1) => NaN^^double
        math:sqrt('16') => -
        math:pow(2, -3) => 0.125^^double
        math:pow(-1, 1e0 / 0) => 1^^double
        math:exp10(2) => 100^^double
        math:exp(0) => 1^^double
        math:log(0) => -INF^^double
        math:log(math:e()) => 1^^double
        math:log10(1000) => 3^^double
        math:sin(math:pi() / 2) => 1^^double
        math:cos(math:pi()) => -1^^double
        fn:round(math:tan(math:pi() / 4), 9) => 1^^double
        math:asin(1) = math:acos(0) => true
        math:atan(1) * 4 = math:pi() => true
        math:atan2(0, -1) = math:pi() => true
        "#,
    );
}

#[test]
fn dates_are_taken_apart_and_adjusted() {
    check(
        r#"
        NOW() => 2023-11-14T22:13:20.5Z^^dateTime
        YEAR('-0044'^^xsd:gYear) => -44
        HOURS('2024-05-06'^^xsd:date) => -
        SECONDS('10:20:30.5'^^xsd:time) => 30.5^^decimal
        TZ('2024-05-06'^^xsd:date) =>
        TIMEZONE('2024-05-06'^^xsd:date) => -
        fn:timezone-from-date('2024-05-06-05:00'^^xsd:date) => -PT5H^^dayTimeDuration
        fn:year-from-dateTime('1999-12-31T24:00:00'^^xsd:dateTime) => 2000
        fn:years-from-duration('-P15M'^^xsd:yearMonthDuration) => -1
        fn:months-from-duration('P20Y15M'^^xsd:duration) => 3
        fn:days-from-duration('P3DT55H'^^xsd:dayTimeDuration) => 5
        fn:hours-from-duration('-P3DT10H'^^xsd:dayTimeDuration) => -10
        fn:minutes-from-duration('-P5DT12H30M'^^xsd:dayTimeDuration) => -30
        fn:seconds-from-duration('-PT256.5S'^^xsd:dayTimeDuration) => -16.5^^decimal
        fn:adjust-dateTime-to-timezone(xsd:dateTime('2002-03-07T10:00:00-07:00'), xsd:dayTimeDuration('PT10H')) => 2002-03-08T03:00:00+10:00^^dateTime
        fn:adjust-dateTime-to-timezone(xsd:dateTime('2002-03-07T10:00:00')) => 2002-03-07T10:00:00Z^^dateTime
        fn:adjust-dateTime-to-timezone(xsd:dateTime('2002-03-07T10:00:00-07:00'), '') => 2002-03-07T10:00:00^^dateTime
        fn:adjust-date-to-timezone(xsd:date('2002-03-07-07:00'), xsd:dayTimeDuration('-PT10H')) => 2002-03-06-10:00^^date
        fn:adjust-time-to-timezone(xsd:time('10:00:00-07:00'), xsd:dayTimeDuration('PT10H')) => 03:00:00+10:00^^time
        fn:adjust-time-to-timezone(xsd:time('10:00:00-07:00'), xsd:dayTimeDuration('PT10H')) = xsd:time('03:00:00+10:00') => true
        fn:adjust-date-to-timezone(xsd:date('2002-03-07-07:00'), xsd:dayTimeDuration('-PT10H')) = xsd:date('2002-03-06-10:00') => true
        fn:adjust-time-to-timezone(xsd:time('10:00:00'), xsd:dayTimeDuration('PT15H')) => -
        fn:adjust-time-to-timezone(xsd:time('10:00:00'), xsd:dayTimeDuration('PT1S')) => -
        fn:dateTime(xsd:date('1999-12-31'), xsd:time('12:00:00+01:00')) => 1999-12-31T12:00:00+01:00^^dateTime
        fn:dateTime(xsd:date('1999-12-31'), xsd:time('24:00:00')) => 1999-12-31T00:00:00^^dateTime
        fn:dateTime(xsd:date('1999-12-31Z'), xsd:time('12:00:00+01:00')) => -
        '2024-03-01'^^xsd:date - '2023-03-01'^^xsd:date => P366D^^dayTimeDuration
        'P1M'^^xsd:yearMonthDuration + '2024-01-31'^^xsd:date => 2024-02-29^^date
        -'P1D'^^xsd:dayTimeDuration => -P1D^^dayTimeDuration
        "#,
    );
}

#[test]
fn a_date_is_compared_with_a_date_time_as_its_first_instant() {
    check(
        r#"
        xsd:date('2020-05-01') < NOW() => true
        xsd:date('2030-05-01') <= NOW() => false
        xsd:date('2024-01-01') = xsd:dateTime('2024-01-01T00:00:00') => true
        xsd:date('2024-01-01') < xsd:dateTime('2024-01-01T00:00:01') => true
        xsd:dateTime('2023-12-31T23:00:00Z') >= xsd:date('2024-01-01+01:00') => true
        xsd:dateTime('2006-08-23T09:00:00+01:00') != xsd:date('2006-08-23') => true
        xsd:dateTime('2006-08-23T09:00:00+01:00') > xsd:date('2006-08-22') => -
        xsd:dateTime('2006-08-23T14:00:01Z') > xsd:date('2006-08-22') => true
        xsd:date('2024-01-01') = xsd:date('2024-01-01Z') => -
        xsd:gYear('2024') < NOW() => -
        "#,
    );
}

#[test]
fn casts_follow_xpath() {
    check(
        r#"
        xsd:string(6.02e23) => 6.02E23
        xsd:string(1e6) => 1.0E6
        xsd:string(999999e0) => 999999
        xsd:string(-1e-7) => -1.0E-7
        xsd:string(1e-6) => 0.000001
        xsd:string(xsd:float(1e10)) => 1.0E10
        xsd:string(0e0) => 0
        xsd:string('01'^^xsd:integer) => 1
        xsd:string('a'@en) => a
        xsd:int(' +012 ') => 12^^int
        xsd:int('1.5') => -
        xsd:int(-1.9) => -1^^int
        xsd:int(2147483648) => -
        xsd:long(true) => 1^^long
        xsd:byte(127) + 1 => 128
        xsd:unsignedByte(-1) => -
        xsd:unsignedLong('18446744073709551615') => 18446744073709551615^^unsignedLong
        xsd:positiveInteger(0.5) => -
        xsd:nonPositiveInteger(0) => 0^^nonPositiveInteger
        xsd:integer(1e20) => 100000000000000000000
        xsd:integer(0e0 / 0) => -
        xsd:decimal('1e3') => -
        xsd:double('inf') => -
        xsd:boolean('0') => false
        xsd:boolean('yes') => -
        xsd:anyURI(:a) => http://example.com/a^^anyURI
        xsd:anyURI(' a ') => a^^anyURI
        xsd:anyURI(1) => -
        xsd:date('2024-02-30') => -
        xsd:date('2024-05-06T10:00:00Z'^^xsd:dateTime) => 2024-05-06Z^^date
        xsd:dayTimeDuration('PT36H') => P1DT12H^^dayTimeDuration
        "#,
    );
}

#[test]
fn conditions_are_true_false_or_errors() {
    check(
        r#"
        fn:boolean('a'@en) => true
        !''@en => true
        !'0'^^xsd:byte => true
        !'2024-01-01'^^xsd:date => -
        !:a => -
        1 < 'a' => -
        1 = 'a' => false
        'a'^^:t = 'b'^^:t => -
        'a'^^:t = 'a'@en => false
        'a'^^xsd:integer = 'a' => -
        'NaN'^^xsd:double < 1 => false
        TRIPLE(:a, :b, 1) = TRIPLE(:a, :b, 01) => true
        "#,
    );
}

#[test]
fn groups_are_aggregated() {
    let aggregate = |aggregate: Aggregate, elements: &[&str]| {
        let mut accumulator = aggregate.start();
        for element in elements {
            accumulator.accumulate(term(element), &Unlimited).unwrap();
        }
        short(accumulator.finish(&Unlimited).unwrap())
    };
    let joined = || Aggregate::GroupConcat(",".into());
    assert_eq!(aggregate(joined(), &["''", "01", ":a"]), ",01,http://example.com/a");
    assert_eq!(aggregate(joined(), &["'a'@en", "'b'@en"]), "a,b");
    assert_eq!(aggregate(joined(), &["BNODE()", "'a'"]), "-");
    assert_eq!(aggregate(joined(), &[]), "");
    assert_eq!(aggregate(Aggregate::Sum, &["1", "1.0", "2e0"]), "4^^double");
    assert_eq!(aggregate(Aggregate::Sum, &["1", "'x'", "2"]), "-");
    assert_eq!(aggregate(Aggregate::Avg, &["1", "2"]), "1.5^^decimal");
    assert_eq!(
        aggregate(Aggregate::Avg, &["xsd:dayTimeDuration('P2D')"; 2]),
        "P2D^^dayTimeDuration"
    );
    assert_eq!(
        [Aggregate::Sum, Aggregate::Avg, Aggregate::Min].map(|empty| aggregate(empty, &[])),
        ["0", "0", "-"]
    );
    assert_eq!(aggregate(Aggregate::Min, &["2", "01", "'a'"]), "01");
    assert_eq!(aggregate(Aggregate::Max, &["xsd:date('2024-01-01')", "NOW()"]), "2024-01-01^^date");
}

#[test]
fn collation_keys_follow_the_alphabet_of_a_language() {
    let key = |language: &str, text: &str, is_constant| {
        let arguments = [language, text].map(|text| oxrdf::Literal::from(text).into());
        call(function("afn:collation"), &arguments, is_constant, &Counter::new())
            .map(|key| short(Some(key)))
    };
    for (language, sorted) in [
        ("de", " apfel Apfel Äpfel Birne Zebra"),
        ("", "apfel Äpfel Birne"),
        ("fi", "tsahurin tšekin tulun töyhtö zeta åland äiti öljy"),
        ("sv-FI", "zebra år är ör"),
        ("es", "nube nuez ñu oso"),
        ("cs", "cena hora chata ikona"),
        ("tr", "ılık ip"),
        ("de-u-co-phonebk", "Mueller Müller Muffel"),
        ("en-u-kn", "a2 a10"),
        ("zh-classical", "阿 波 次"),
    ] {
        for is_constant in [true, false] {
            let keys = Vec::from_iter(
                sorted.split(' ').map(|text| key(language, text, is_constant).unwrap()),
            );
            assert!(keys.is_sorted_by(|a, b| a < b), "{language}: {keys:?}");
        }
    }
    assert!(matches!(
        key("fi_FI", "a", true),
        Err(Error::Refused(reason))
            if reason.contains("no language tag")
    ));
    assert_eq!(key("x-klingon", "ä", false), key("", "ä", true));
    assert_eq!(key("fi", &"東".repeat(5000), true), key("fi", &"東".repeat(9000), true));
    check(
        "
        afn:collation('fi', 'ä'@de) = afn:collation('fi', 'a\u{308}') => true
        afn:collation('fi', :a) = afn:collation('fi', STR(:a)) => true
        afn:collation('fi', 10) < afn:collation('fi', 9) => true
        afn:collation('fi', BNODE()) => -
        ",
    );
}
