use crate::analyze::{LongWords, folded, folded_with_origins, tokens};
use crate::*;
use beam_wire::message::search::{TextQuery, TextStatistics};
use beam_wire::settings::Analyzer::{self, Keyword, Stemmed, Words};
use rand::prelude::*;

/// A text may end with `@` and its language.
fn parts(literal: &str) -> (&str, &str) {
    literal.split_once('@').unwrap_or((literal, ""))
}

/// The best texts, on which a scan and an index must agree.
fn search(analyzer: Analyzer, query: &TextQuery, texts: &[&str], limit: usize) -> Vec<(f32, u32)> {
    let parsed = &Query::of(query, analyzer).unwrap();
    let profiles = Vec::from_iter(
        texts.iter().map(|literal| parsed.profile(parts(literal).0, parts(literal).1)),
    );
    let mut statistics = TextStatistics::default();
    profiles.iter().for_each(|profile| profile.add_to(&mut statistics));
    let weights = parsed.weights(&statistics);
    let mut scanned = Vec::from_iter(
        profiles.iter().zip(0..).filter_map(|(own, key)| Some((parsed.score(own, &weights)?, key))),
    );
    scanned.sort_by(|a, b| b.0.total_cmp(&a.0));
    scanned.truncate(limit);

    let mut builder = IndexBuilder::new(analyzer);
    texts
        .iter()
        .zip(0..)
        .for_each(|(literal, key)| builder.add(key, parts(literal).0, parts(literal).1));
    let index = InvertedIndex::decode(&builder.encode().unwrap()).unwrap();
    let mut counts = FactCounts::new(&index);
    index.keys().iter().for_each(|key| counts.add(&index, *key, 1));
    let ranking = Ranking {
        query: parsed,
        weights: &parsed.weights(&index.statistics(parsed, &counts)),
        language: None,
        limit,
    };
    let found = index.best(&ranking, &counts, |key| Ok::<_, ()>(profiles[key as usize].clone()));
    assert_eq!(found.unwrap(), scanned, "{query:?} in {texts:?}");
    scanned
}

#[test]
fn searches_find_these_texts_and_not_those() {
    let cases = [
        (Words, "cat dog", "a Cat|DOG!", "cats|"),
        (Words, "cat AND dog", "dog, cat", "cat"),
        (Words, "+cat dog -bird", "cat|cat dog", "dog|cat bird"),
        (Words, "(cat OR dog) AND NOT \"hot dog\"", "dog hot|hot cat", "a hot dog|cat hot-dog"),
        (Words, "\"a a b\"", "a a a b", "a b a"),
        (Words, "cat - dog &", "cat dog", "-"),
        (Words, "e-mail", "E-Mail|e mail|mail", "email"),
        (Words, "\"e-mail\" x-ra*", "E-Mail|e mail|X-rays", "mail e|rays"),
        (Words, "bank,river lake+sea/bay", "river|river bank|bank|sea|bay", "pond"),
        (Words, "+cat,dog -bird/fish", "cat|dog", "cat fish|bird dog"),
        (Words, "o'brien 3.14 1,000 a_b x.org", "O'Brien|3.14|1,000|a_b|x.org", "brien|14|1|b|org"),
        (Words, "東京、大阪", "東京都|大阪", "京都"),
        (Keyword, "a,b", "a,b", "a|b"),
        (Words, "ca* *og b?rd", "ca|cats|frog|bärd", "a|ogre|brd"),
        (Words, "*a*b?c*", "aabbxc|xabécx", "abc"),
        (Words, "recieve~1 colour~", "receive|color|cooler colr", "deceive|cool"),
        (
            Words,
            "strasse lodz οδος ёж istanbul fi",
            "Straße|Łódź|ΟΔΌΣ|ЕЖ|İstanbul|ﬁ|ＦＩ",
            "strase",
        ),
        (Words, "élève", "eleve|e\u{301}le\u{300}ve|É\u{AD}LÈVE", "élèves@fr"),
        (Words, "東京都", "東京都庁|新東京都", "東京、京都|京都"),
        (Words, "猫 ガス*", "黒猫です|猫|山猫|ｶﾞｽ管", "犬|カス"),
        (Stemmed, "running", "runs@en|run@en-gb|running", "runs|runs@de"),
        (Stemmed, "Häuser книги mangées", "Haus@de|книгой@ru|manger@fr|mangees@fr", "Haus@en"),
        (Stemmed, "runni* \"black cats\"", "running@en|black cat@en", "run@en"),
        (Keyword, r"black\ ca* *\(fish\) \*", "Black cat|bass (Fish)|*", "a black cat|fish"),
        (Keyword, "\"New York\" 東", "new york|東", "New York City|東京"),
    ];
    for (analyzer, query, matching, others) in cases {
        let texts = Vec::from_iter(matching.split('|').chain(others.split('|')));
        let mut found = search(analyzer, &TextQuery::Lucene(query.into()), &texts, usize::MAX);
        found.sort_by_key(|(_, key)| *key);
        assert_eq!(
            Vec::from_iter(found.iter().map(|(_, key)| texts[*key as usize])).join("|"),
            matching,
            "{query}"
        );
    }
}

#[test]
fn scores_are_bm25() {
    let texts = ["cat", "cat cat and dog", "a dog", "bird"];
    let bm25 = |frequency: f32, length: f32| {
        2f32.ln() * frequency / (frequency + 1.2 * (0.25 + 0.75 * length / 2.0))
    };
    let expected =
        [bm25(1.0, 1.0), bm25(2.0, 4.0) + 3.0 * bm25(1.0, 4.0), 3.0 * bm25(1.0, 2.0), 1.0];
    let found = search(Words, &TextQuery::Lucene("cat dog^3 bi*".into()), &texts, 4);
    assert_eq!(
        found.iter().filter(|(score, key)| (score - expected[*key as usize]).abs() < 1e-6).count(),
        4,
        "{found:?}"
    );
}

#[test]
fn an_index_agrees_with_a_scan_and_no_query_panics() {
    let words = ["a ", "a ", "a ", "b ", "b ", "cat ", "cats ", "cut", "é", "東", "京", "-"];
    let signs = [
        "AND ",
        "NOT ",
        "+",
        "*",
        "?",
        "~1 ",
        "^2 ",
        "\"a b\" ",
        "(b -\"a a\") ",
        "(",
        ")",
        "\\",
        "\"",
    ];
    for seed in 0..1500 {
        let chance = &mut StdRng::seed_from_u64(seed);
        let mut some = |all: &[&str]| {
            String::from_iter((0..chance.random_range(0..7)).map(|_| *all.choose(chance).unwrap()))
        };
        let texts = Vec::from_iter((0..30).map(|i| some(&words) + ["", "@en", "@fr"][i % 3]));
        let query = TextQuery::Lucene(some(&[&words[..], &signs].concat()));
        let analyzer = Analyzer::ALL[seed as usize % 3];
        if Query::of(&query, analyzer).is_ok() {
            search(
                analyzer,
                &query,
                &Vec::from_iter(texts.iter().map(String::as_str)),
                seed as usize % 11,
            );
        }
    }
}

#[test]
fn mistakes_have_a_place_and_a_remedy() {
    let [many, deep] = ["a* ".repeat(17), "(".repeat(1000)];
    let cases = [
        ("(a", "3: a `(` is"),
        ("a)", "2: this `)`"),
        ("\"a", "still open"),
        ("é AND", "6: a word must"),
        ("-a", "* NOT"),
        ("label:a", "6: fields"),
        ("[a TO b]", "ranges"),
        ("\"a b\"~2", "proximity"),
        ("a\\", "backslash"),
        (&many, "16 with"),
        (&deep, "nest"),
    ];
    for (query, expected) in cases {
        let error = Query::parse(query, Words).err().expect(query).to_string();
        assert!(error.contains(expected), "{query}: {error}");
    }
}

#[test]
fn the_end_of_a_long_word_counts() {
    let [one, other] = ["ttt", "uuu"].map(|end| "s".repeat(560) + end);
    for analyzer in Analyzer::ALL {
        let found = |query: &str| {
            let query = TextQuery::Lucene(query.into());
            let hits = search(analyzer, &query, &[&one, &other, "s"], 9);
            Vec::from_iter(hits.into_iter().map(|(_, key)| key))
        };
        assert_eq!([found("*ttt"), found("s* -*ttt"), found("*x*")], [&[0][..], &[1, 2], &[]]);

        let whole = Query::parse(&one, analyzer).unwrap();
        let weights = whole.weights(&TextStatistics::default());
        let matches = |text| whole.score(&whole.profile(text, ""), &weights).is_some();
        assert!(matches(&one) && !matches(&other) && !whole.suits_an_index());
    }
}

#[test]
fn substrings_are_in_every_match() {
    let cases = [
        ("^Black cats?$", "black cat"),
        (r"ab+cde\.com", "cde com"),
        (r"\wword{0,2}ing", "wor"),
        ("cat|dog", ""),
        ("cats(dog)?", "cats"),
        (r"\p{Greek}", ""),
    ];
    for (pattern, expected) in cases {
        assert_eq!(substrings_of_regex(pattern, "i").join(" "), expected);
    }
    let text =
        format!("Große Œuvre, cafe\u{301} ΟΔΟΣ Йошкар-Ола 東京都 Ŀlŉa {}end", "x".repeat(600));
    let chars = Vec::from_iter(text.chars());
    for (length, analyzer) in
        [60, chars.len()].into_iter().flat_map(|length| Analyzer::ALL.map(|own| (length, own)))
    {
        for part in chars[length - 60..length].windows(5) {
            let substrings = substrings_of_text(&String::from_iter(part).to_uppercase());
            if !substrings.is_empty() {
                let query = TextQuery::Substrings { substrings, reads_iris: false };
                assert_eq!(
                    search(analyzer, &query, &[&String::from_iter(&chars[..length])], 1).len(),
                    1,
                    "{query:?}"
                );
            }
        }
    }
}

/// If this fails after an upgrade of a library, indexes on disks have other tokens than a scan:
/// raise the version.
#[test]
fn the_tokens_of_a_version_never_change() {
    let mut hash = xxhash_rust::xxh3::Xxh3::new();
    let mut add = |token: &str| hash.update(format!("{token} ").as_bytes());
    tokens(Words, &String::from_iter('\0'..'\u{40000}'), "", LongWords::Cut, &mut add);
    for tag in ["en", "de", "fr", "es", "fi", "ru", "nb"] {
        tokens(
            Stemmed,
            "generously Häusern mangées informaciones taloissa книгами bilene",
            tag,
            LongWords::Cut,
            &mut add,
        );
    }
    assert_eq!((ANALYSIS_VERSION, hash.digest()), (1, 17_044_051_563_041_995_005));
}

fn highlighted(analyzer: Analyzer, query: &str, literal: &str, options: &str) -> String {
    let (text, tag) = parts(literal);
    let highlight = Highlight::parse(&format!("s:[ | e:] | f:… | {options}")).unwrap();
    highlight.apply(&Query::parse(query, analyzer).unwrap(), text, tag, usize::MAX).unwrap()
}

#[test]
fn highlights_mark_what_has_matched() {
    for (analyzer, query, options, expected) in [
        (Words, "cafe", "", "Le [Café], le [CAFE\u{301}]!"),
        (Words, "strasse fish", "", "İ ﬁn [Straße], [ﬁsh] ½"),
        (Words, "riv* bnak~1", "", "a [River bank], a lake"),
        (Words, "river bank", "jh:n", "a [river] [bank]"),
        (Words, "\"river bank\"", "", "a bank, a [river bank], a river"),
        (Words, "\"a a b\"", "", "a [a a b] a"),
        (Words, "(cat AND dog) OR bird", "", "cat, [bird]"),
        (Words, "cat NOT \"hot dog\"", "", "dog, hot [cat]"),
        (Words, "東京", "jh:n", "北[東京]都"),
        (Words, "京", "", "東[京]都"),
        (Words, "ガス", "", "都市[ｶﾞｽ]管"),
        (Words, "한", "", "국 [\u{1112}\u{1161}\u{11AB}] 국"),
        (Stemmed, "run", "", "she [runs], he is [running]@en"),
        (Keyword, "river\\ b*", "", "[River Bank (Ö)]"),
    ] {
        let literal = expected.replace(['[', ']'], "");
        assert_eq!(highlighted(analyzer, query, &literal, options), parts(expected).0, "{query}");
    }
}

#[test]
fn highlights_show_the_best_fragments() {
    let text = "one cat two three four five six seven cat dog eight nine ten eleven twelve.";
    for (options, expected) in [
        ("", "one [cat] two three four five six seven [cat dog] eight nine ten eleven twelve."),
        ("z:12 | m:1", " seven [cat dog]"),
        ("z:12 | m:2", " seven [cat dog]…one [cat] two"),
        ("z:12 | m:3", " seven [cat dog]…one [cat] two three four"),
        ("z:12 | m:3 | jf:n", " seven [cat dog]…one [cat] two"),
    ] {
        assert_eq!(highlighted(Words, "cat dog", text, options), expected, "{options}");
    }
    assert_eq!(
        highlighted(Words, "東京", "一二三四五六七八東京都九十一二三四五", "z:4 | m:1"),
        "七八[東京]都"
    );

    let query = Query::parse("cat", Words).unwrap();
    let marked = |bytes_max| Highlight::parse("").unwrap().apply(&query, "a cat", "", bytes_max);
    assert_eq!([marked(11), marked(10)], [Some("a ↦cat↤".into()), None]);
    for wrong in ["x:1", "z:0", "m:many", "jh:no", "<b>", &format!("s:{}", "x".repeat(300))] {
        assert!(Highlight::parse(wrong).is_err(), "{wrong}");
    }
}

#[test]
fn highlights_of_odd_texts_lose_no_character() {
    let letters = Vec::from_iter(
        "aA ß,\nİ½ﷺ㍿東京ｶﾞกำ่\u{301}\u{323}\u{1112}\u{1161}\u{11AB}ㅏ\u{9C7}\u{9BE}".chars(),
    );
    let random = &mut StdRng::seed_from_u64(1);
    for _ in 0..3000 {
        let text = String::from_iter(
            (0..random.random_range(1..12)).map(|_| letters.choose(random).unwrap()),
        );
        assert_eq!(folded_with_origins(&text).0, folded(&text), "{text:?}");

        let query = ["*", "a 東", "東京 1", "会 ก ss"].choose(random).unwrap();
        let marked =
            highlighted(Words, query, &text, &format!("m:99 | z:{}", random.random_range(1..6)));
        let is_hit = !search(Words, &TextQuery::Lucene(query.to_string()), &[&text], 1).is_empty();
        assert_eq!(marked.replace(['[', ']'], ""), if is_hit { &text } else { "" }, "{query}");
        assert_eq!(marked.contains('['), is_hit, "{query} in {text:?}");
    }
}
