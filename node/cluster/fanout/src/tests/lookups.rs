//! What look-ups of facts and terms find, which views they ask, and how they fail.

use super::*;

/// Each fact is found once: for any bound terms and overlapping patterns, any mix of partitionings,
/// and any failed or slow views, as long as the views of one partitioning all answer.
#[tokio::test(start_paused = true)]
async fn every_fact_is_found_once_over_any_mix_of_partitionings() {
    let questions: [&[Pattern]; 6] = [
        &[pattern(Some("s3"), None, None)],
        &[pattern(None, None, Some("o2")), pattern(None, Some("p1"), Some("o2"))],
        &[pattern(None, Some("p2"), None)],
        &[pattern(None, None, None)],
        &[
            pattern(Some("s3"), None, None),
            pattern(None, None, Some("o3")),
            pattern(None, Some("p0"), None),
        ],
        &[
            pattern(Some("s1"), Some("p1"), None),
            pattern(Some("s1"), None, None),
            pattern(Some("unknown"), None, None),
        ],
    ];
    for round in 0..30u64 {
        let views = FakeViews::new();
        for (partitioning, n) in [2u32, 3, 5].into_iter().enumerate() {
            for i in 0..n {
                let chance = views.env.random_below(4);
                let whole = partitioning as u64 == round % 3;
                let behavior = match chance {
                    0 if !whole => Behavior::FailsAfter(ms(3), Code::Unavailable),
                    1 if !whole => Behavior::AnswersAfter(ms(4000)),
                    _ => Behavior::AnswersAfter(ms(2)),
                };
                views.add(&format!("v{i}of{n}"), (i, n), true, behavior);
            }
        }
        let asker = Asker::new(&views);
        for question in questions {
            let found = asker.lookup(question).await.unwrap();
            assert!(
                found == matching(question),
                "round {round}: {question:?} found {} facts",
                found.len()
            );
        }
    }
}

/// A view that holds everything fails; those that hold halves take over, each for its half.
#[tokio::test(start_paused = true)]
async fn a_part_that_fails_is_split_over_other_partitions() {
    let views = FakeViews::new();
    views.add("all", (0, 1), true, Behavior::FailsAfter(ms(1), Code::Disconnected));
    views.add("half0", (0, 2), false, Behavior::AnswersAfter(ms(2)));
    views.add("half1", (1, 2), false, Behavior::AnswersAfter(ms(2)));
    let asker = Asker::new(&views);
    let question = [pattern(None, None, None)];
    assert!(asker.lookup(&question).await.unwrap() == matching(&question));
    assert_eq!(views.asked(), "all half0 half1");
    assert_eq!(asker.fanout.total.requests(), 3);
    assert_eq!(asker.fanout.total.hedges(), 0, "a retry after an error is no hedge");
}

/// An error that any view would return fails the question at once. Temporary errors are retried,
/// until the missing points are reported.
#[tokio::test(start_paused = true)]
async fn errors_fail_the_whole_question_with_a_reason() {
    let views = FakeViews::new();
    views.add("bad", (0, 2), true, Behavior::FailsAfter(ms(1), Code::TooLarge));
    views.add("good", (1, 2), true, Behavior::AnswersAfter(ms(5)));
    let asker = Asker::new(&views);
    let scan = [pattern(None, Some("p0"), None)];
    let asked = views.env.now();
    assert_eq!(asker.lookup(&scan).await.unwrap_err().code, Code::TooLarge);
    assert!(views.env.now() - asked < ms(10));

    views.set("bad", Behavior::FailsAfter(ms(1), Code::Unavailable));
    let asked = views.env.now();
    let error = asker.lookup(&scan).await.unwrap_err();
    assert!(error.message.contains("bad") && error.code == Code::Unavailable, "{error}");
    assert!(views.env.now() - asked > ms(3000), "it was forgiven a few times");

    views.shared.fakes.lock().unwrap().remove(&Name::new("bad").unwrap());
    let error = asker.lookup(&scan).await.unwrap_err();
    let uncovered =
        "no view serves 0000000000000000..=7fffffffffffffff of the subject space at version 1.10";
    assert_eq!(error.message, uncovered);
}

/// When a view no longer keeps a version, another one that does is asked. When none does, the
/// question fails at once and names the oldest readable version.
#[tokio::test(start_paused = true)]
async fn a_version_is_too_old_when_no_view_keeps_it() {
    let views = FakeViews::new();
    // Both no longer keep version 10, and one has not reported that yet.
    views.add("near", (0, 1), true, Behavior::FailsAfter(ms(1), Code::TooOld));
    views.add("next", (0, 1), true, Behavior::AnswersAfter(ms(1)));
    views.change("next", |status| status.oldest = LogIndex(11));
    views.add("away", (0, 1), false, Behavior::AnswersAfter(ms(80)));
    let asker = Asker::new(&views);
    let question = [pattern(Some("s3"), None, None)];
    assert!(asker.lookup(&question).await.unwrap() == matching(&question));
    assert_eq!(views.asked(), "near away");

    views.change("near", |status| status.oldest = LogIndex(14));
    views.change("away", |status| status.oldest = LogIndex(12));
    let asked = views.env.now();
    let error = asker.lookup(&question).await.unwrap_err();
    assert_eq!((error.code, error.is_retryable(), views.env.now()), (Code::TooOld, false, asked));
    assert_eq!(
        error.message,
        "version 1.10 is no longer kept: the oldest readable version is 1.11"
    );
    assert_eq!(views.asked(), "");
}

/// A look-up that needs only a few facts stops when it has them.
#[tokio::test(start_paused = true)]
async fn a_lookup_stops_at_its_limit() {
    let views = FakeViews::new();
    views.add("half0", (0, 2), true, Behavior::AnswersAfter(ms(2)));
    views.add("half1", (1, 2), true, Behavior::AnswersAfter(ms(5000)));
    let asker = Asker::new(&views);
    let asked = views.env.now();
    let found = asker.source().lookup(vec![pattern(None, None, None)], 5).await.unwrap();
    assert!(!found.complete && found.facts.len() > 5);
    assert!(views.env.now() - asked < ms(100), "the slow half is not waited for");

    let question = vec![pattern(Some("s3"), None, None)];
    let found = asker.source().lookup(question, 3).await.unwrap();
    assert!(
        found.complete && found.facts.len() == 3,
        "exactly as many as the limit are a complete answer"
    );
}

/// Terms are asked for once, and never if their id contains them.
#[tokio::test(start_paused = true)]
async fn terms_are_cached() {
    let long = term("x");
    let views = FakeViews::with_terms(BTreeMap::from([(TermId::of(&long), long.clone())]));
    views.add("all", (0, 1), true, Behavior::AnswersAfter(ms(2)));
    let asker = Asker::new(&views);
    let ids = vec![TermId::of(&long), TermId::of(&Term::string("a"))];
    for asked in ["all", ""] {
        let mut found = asker.source().terms(ids.clone()).await.unwrap();
        found.sort();
        let mut expected = vec![(ids[0], long.clone()), (ids[1], Term::string("a"))];
        expected.sort();
        assert_eq!((found, views.asked().as_str()), (expected, asked));
    }
    assert_eq!(asker.fanout.total.requests(), 1);
}

/// A view that sends another term has not answered: the question is retried.
#[tokio::test(start_paused = true)]
async fn a_wrong_term_is_no_answer() {
    let ids = vec![TermId::of(&term("x"))];
    let views = FakeViews::with_terms(BTreeMap::from([(ids[0], term("y"))]));
    views.add("all", (0, 1), true, Behavior::AnswersAfter(ms(2)));
    let asker = Asker::new(&views);
    let error = asker.source().terms(ids.clone()).await.unwrap_err();
    assert_eq!((error.code, error.is_retryable()), (Code::Internal, true), "{error}");
    assert!(views.asked().starts_with("all all"), "it is asked again, as the only view");
    // Nothing of it is cached.
    views.shared.fakes.lock().unwrap().clear();
    assert!(asker.source().terms(ids).await.is_err());
}

/// No view has a term: the question asked for what does not exist. It is answered as soon as all
/// views have said so, and none is to blame.
#[tokio::test(start_paused = true)]
async fn a_term_that_no_view_has_is_left_out_and_no_view_is_blamed() {
    let held = [term("x"), term("y")].map(|term| (TermId::of(&term), term));
    let views = FakeViews::with_terms(BTreeMap::from(held.clone()));
    views.add("a b c", (0, 1), true, Behavior::AnswersAfter(ms(2)));
    let asker = Asker::new(&views);
    for _ in 0..50 {
        let (asked, cache) = (views.env.now(), TermCache::new(1 << 20));
        let source = Lookups { terms: &cache, ..asker.source() };
        let mut found = source.terms(vec![held[0].0, id("nowhere"), held[1].0]).await.unwrap();
        found.sort();
        let mut expected = held.to_vec();
        expected.sort();
        assert_eq!(found, expected);
        assert!(views.env.now() - asked <= ms(10), "{:?}", views.env.now() - asked);
    }
    assert_eq!(asker.fanout.ejected(), []);
}

/// One view lacks terms that another has: it is damaged, and ejected.
#[tokio::test(start_paused = true)]
async fn a_view_that_lacks_what_another_has_is_ejected() {
    let text = term("x");
    let views = FakeViews::with_terms(BTreeMap::from([(TermId::of(&text), text.clone())]));
    views.add("damaged", (0, 1), true, Behavior::LacksTerms);
    views.add("whole", (0, 1), true, Behavior::AnswersAfter(ms(2)));
    let asker = Asker::new(&views);
    for _ in 0..50 {
        let cache = TermCache::new(1 << 20);
        let source = Lookups { terms: &cache, ..asker.source() };
        assert_eq!(
            source.terms(vec![TermId::of(&text)]).await.unwrap(),
            [(TermId::of(&text), text.clone())]
        );
    }
    assert_eq!(asker.fanout.ejected(), [Name::new("damaged").unwrap()]);
    views.env.sleep(ms(20_000)).await;
    assert_eq!(
        asker.fanout.ejected(),
        [],
        "without requests, nothing shows that it is still damaged"
    );
}

/// A view that lags is asked for versions that it has applied, and not for others while another
/// view has them.
#[tokio::test(start_paused = true)]
async fn a_view_that_lags_answers_at_older_versions() {
    let views = FakeViews::new();
    views.add("lagging ahead", (0, 1), true, Behavior::AnswersAfter(ms(2)));
    views.change("lagging", |status| status.applied = LogIndex(8));
    let asker = Asker::new(&views);
    let question = vec![pattern(Some("s3"), None, None)];
    for (index, expected) in [(10, &["ahead"][..]), (8, &["ahead", "lagging"])] {
        for _ in 0..100 {
            let at = Version { index: LogIndex(index), ..AT };
            let source = Lookups { at, ..asker.source() };
            source.lookup(question.clone(), usize::MAX).await.unwrap();
        }
        let asked = views.asked();
        let asked: std::collections::BTreeSet<&str> = asked.split(' ').collect();
        assert_eq!(asked.into_iter().collect::<Vec<_>>(), expected, "at {index}");
    }
}
