//! Slow and failing views: hedges, their budget, ejection and readmission.

use super::*;

/// The near view stops answering. The far one is asked after the hedge delay, and the request to
/// the near one is cancelled.
#[tokio::test(start_paused = true)]
async fn a_slow_request_is_hedged_and_the_loser_cancelled() {
    let views = FakeViews::new();
    views.add("near", (0, 1), true, Behavior::AnswersAfter(ms(2)));
    views.add("far", (0, 1), false, Behavior::AnswersAfter(ms(80)));
    let asker = Asker::new(&views);
    let question = [pattern(Some("s3"), None, None)];
    asker.repeat(100, &question).await;
    assert!(!views.asked().contains("far"), "the far view is not asked while the near one answers");
    assert_eq!(asker.fanout.total.hedges(), 0);

    views.set("near", Behavior::AnswersAfter(ms(60_000)));
    let asked = views.env.now();
    assert!(asker.lookup(&question).await.unwrap() == matching(&question));
    assert_eq!(views.asked(), "near far");
    assert_eq!(views.dropped(), [Name::new("near").unwrap()]);
    let took = views.env.now() - asked;
    assert!(
        took >= ms(82) && took <= ms(90),
        "{took:?} is not what the near view takes and the far view's 80"
    );
    assert_eq!(asker.fanout.total.hedges(), 1);
    assert_eq!(views.table().iter().map(|v| v.record.in_flight()).sum::<u32>(), 0);
}

/// A view stops. The first few requests to it are hedged; then it is ejected and costs nothing but
/// a probe now and then. When it answers again, it is readmitted.
#[tokio::test(start_paused = true)]
async fn a_view_that_stops_costs_a_few_hedges_and_then_nothing() {
    let views = FakeViews::new();
    views.add("a", (0, 1), true, Behavior::AnswersAfter(ms(2)));
    views.add("b", (0, 1), true, Behavior::AnswersAfter(ms(2)));
    views.add("away", (0, 1), false, Behavior::AnswersAfter(ms(80)));
    let asker = Asker::new(&views);
    let question = [pattern(Some("s3"), None, None)];
    asker.repeat(200, &question).await;
    assert!(asker.fanout.ejected().is_empty());
    views.asked();

    views.set("a", Behavior::AnswersAfter(ms(3_600_000)));
    let expected = matching(&question);
    let mut slow = 0;
    for _ in 0..5000 {
        let asked = views.env.now();
        assert_eq!(asker.lookup(&question).await.unwrap(), expected);
        let took = views.env.now() - asked;
        assert!(took <= ms(10), "{took:?} is more than the hedge delay and another answer");
        slow += u32::from(took > ms(3));
        views.env.sleep(ms(1)).await;
    }
    assert_eq!(asker.fanout.ejected(), [Name::new("a").unwrap()]);
    assert_eq!(slow, 4, "as many as it takes to eject it");
    let asked = views.asked();
    let to = |view: &str| asked.split(' ').filter(|asked| *asked == view).count() as u64;
    assert_eq!(to("a"), 4 + asker.fanout.total.probes());
    assert!(
        (3..=8).contains(&asker.fanout.total.probes()),
        "{} probes in 15 s",
        asker.fanout.total.probes()
    );
    assert_eq!(to("away"), 0);

    views.set("a", Behavior::AnswersAfter(ms(2)));
    asker.repeat(5000, &question).await;
    assert!(asker.fanout.ejected().is_empty(), "it has recovered");
    let asked = views.asked();
    let share = asked.split(' ').filter(|asked| *asked == "a").count();
    assert!(share > 1000, "it was asked {share} times");
}

/// Lets the view `a` hang after some usual answers, until it is ejected.
async fn eject_a(views: &FakeViews, asker: &Asker, question: &[Pattern]) {
    asker.repeat(200, question).await;
    views.set("a", Behavior::AnswersAfter(ms(3_600_000)));
    asker.repeat(100, question).await;
    assert_eq!(asker.fanout.ejected(), [Name::new("a").unwrap()]);
}

/// An ejected view has recovered. The budget is emptied before each request, as the hedges for an
/// overloaded replica would do.
#[tokio::test(start_paused = true)]
async fn a_view_is_readmitted_while_hedges_use_up_the_budget() {
    let views = FakeViews::new();
    views.add("a b", (0, 1), true, Behavior::AnswersAfter(ms(2)));
    views.add("away", (0, 1), false, Behavior::AnswersAfter(ms(80)));
    let asker = Asker::new(&views);
    let question = [pattern(Some("s3"), None, None)];
    eject_a(&views, &asker, &question).await;

    views.set("a", Behavior::AnswersAfter(ms(2)));
    for _ in 0..20 {
        while asker.fanout.health().hedges.spend(1) {}
        asker.lookup(&question).await.unwrap();
        views.env.sleep(ms(100)).await;
    }
    assert_eq!(asker.fanout.ejected(), []);
}

/// An ejected view has recovered. Every other probe finds it behind the log and waits there, as it
/// would at any view.
#[tokio::test(start_paused = true)]
async fn a_view_is_readmitted_although_it_lags_now_and_then() {
    let views = FakeViews::new();
    views.add("a b", (0, 1), true, Behavior::AnswersAfter(ms(2)));
    let asker = Asker::new(&views);
    let question = [pattern(Some("s3"), None, None)];
    eject_a(&views, &asker, &question).await;

    for _ in 0..300 {
        let lags = asker.fanout.total.probes().is_multiple_of(2);
        views.change("a", |status| status.applied = LogIndex(if lags { 0 } else { 10 }));
        views.set("a", Behavior::AnswersAfter(ms(if lags { 50 } else { 2 })));
        asker.lookup(&question).await.unwrap();
        views.env.sleep(ms(100)).await;
    }
    assert_eq!(asker.fanout.ejected(), []);
}

/// Both views of the home datacenter stop. Another datacenter answers, and requests no longer wait
/// for those at home. When they have recovered, no request leaves the datacenter.
#[tokio::test(start_paused = true)]
async fn when_all_views_at_home_stop_others_answer_until_they_recover() {
    let views = FakeViews::new();
    views.add("a b", (0, 1), true, Behavior::AnswersAfter(ms(2)));
    views.add("away", (0, 1), false, Behavior::AnswersAfter(ms(80)));
    let asker = Asker::new(&views);
    let question = [pattern(Some("s3"), None, None)];
    for round in 0..3 {
        asker.repeat(300, &question).await;
        views.asked();
        ["a", "b"].iter().for_each(|view| views.set(view, Behavior::AnswersAfter(ms(3_600_000))));
        let mut slow = 0;
        for _ in 0..100 {
            let asked = views.env.now();
            asker.lookup(&question).await.unwrap();
            let took = views.env.now() - asked;
            assert!(took < ms(200), "{took:?} in round {round}");
            slow += u32::from(took > ms(81));
        }
        assert!(slow <= 8, "{slow} waited for views at home in round {round}");
        ["a", "b"].iter().for_each(|view| views.set(view, Behavior::AnswersAfter(ms(2))));
        asker.repeat(3000, &question).await;
        views.asked();
        asker.repeat(100, &question).await;
        assert!(!views.asked().contains("away"), "requests stay at home in round {round}");
    }
}

/// Two replicas with known latencies. Both have just become slower by the factor `slower`.
async fn two_slower_views(question: &[Pattern], slower: u64) -> Asker {
    let views = FakeViews::new();
    views.add("a b", (0, 1), true, Behavior::AnswersAfter(ms(2)));
    let asker = Asker::new(&views);
    asker.repeat(200, question).await;
    ["a", "b"].iter().for_each(|view| views.set(view, Behavior::AnswersAfter(ms(2 * slower))));
    asker
}

/// All views become slower by any factor at once. Hedges would make that worse: they stay within
/// their budget, and no view is ejected.
#[tokio::test(start_paused = true)]
async fn a_slowdown_of_all_views_stays_within_the_budget() {
    for slower in [3, 10, 100, 1000] {
        let question = [pattern(Some("s3"), None, None)];
        let asker = two_slower_views(&question, slower).await;
        let (before, hedges) = (asker.fanout.total.requests(), asker.fanout.total.hedges());
        for _ in 0..20 {
            let many = (0..50).map(|_| asker.lookup(&question));
            futures::future::try_join_all(many).await.unwrap();
        }
        let extra = asker.fanout.total.hedges() - hedges + asker.fanout.total.probes();
        let wanted = asker.fanout.total.requests() - before - extra;
        assert_eq!(wanted, 1000);
        let reserve = hedge::BUDGET.reserve;
        assert!(
            extra <= wanted / 20 + reserve,
            "{extra} extra requests for {wanted}, {slower} times slower"
        );
        assert!(
            asker.fanout.ejected().is_empty(),
            "{:?} are ejected, {slower} times slower",
            asker.fanout.ejected()
        );
    }
}

/// All of these requests are sent before the new latencies are known: all are slow, and only the
/// budget limits their hedges.
#[tokio::test(start_paused = true)]
async fn the_first_moment_of_a_slowdown_stays_within_the_budget() {
    for slower in [10, 100, 1000] {
        let question = [pattern(Some("s3"), None, None)];
        let asker = two_slower_views(&question, slower).await;
        let before = asker.fanout.total.requests();
        for round in 0..20 {
            futures::future::try_join_all((0..200).map(|_| asker.lookup(&question))).await.unwrap();
            let extra = asker.fanout.total.hedges() + asker.fanout.total.probes();
            let wanted = asker.fanout.total.requests() - before - extra;
            assert_eq!(wanted, 200 * (round + 1));
            assert!(
                extra > 0 && extra <= wanted / 20 + hedge::BUDGET.reserve,
                "{extra} extra requests for {wanted}"
            );
            assert_eq!(
                asker.fanout.ejected(),
                [],
                "both are {slower} times slower, in round {round}"
            );
        }
    }
}

/// An ejected view is reported for as long as DNS names it.
#[tokio::test(start_paused = true)]
async fn a_view_that_is_removed_is_no_longer_ejected() {
    let views = FakeViews::new();
    views.add("a", (0, 1), true, Behavior::AnswersAfter(ms(2)));
    views.add("b", (0, 1), true, Behavior::FailsAfter(ms(1), Code::Unavailable));
    let asker = Asker::new(&views);
    asker.repeat(100, &[pattern(Some("s3"), None, None)]).await;
    let b = Name::new("b").unwrap();
    assert_eq!(asker.fanout.ejected(), std::slice::from_ref(&b));
    views.shared.fakes.lock().unwrap().remove(&b);
    assert_eq!(asker.fanout.ejected(), []);
}

/// Views refuse because they are overloaded. Two are asked for each part, and then it fails: asking
/// all in turn would add load.
#[tokio::test(start_paused = true)]
async fn refused_requests_are_not_multiplied() {
    let views = FakeViews::new();
    views.add("a b", (0, 1), true, Behavior::FailsAfter(ms(1), Code::Overloaded));
    views.add("c d e", (0, 1), false, Behavior::FailsAfter(ms(1), Code::Overloaded));
    let asker = Asker::new(&views);
    let question = [pattern(Some("s3"), None, None)];
    for _ in 0..100 {
        assert_eq!(asker.lookup(&question).await.unwrap_err().code, Code::Overloaded);
    }
    assert_eq!(asker.fanout.total.requests(), 200);
    assert!(asker.fanout.ejected().is_empty(), "all are overloaded");
}

/// A slow view still works on a request when two others refuse theirs. Its answer is waited for.
#[tokio::test(start_paused = true)]
async fn a_slow_view_may_still_answer_when_others_refuse() {
    let views = FakeViews::new();
    views.add("near", (0, 1), true, Behavior::AnswersAfter(ms(2)));
    views.add("a b c", (0, 1), false, Behavior::FailsAfter(ms(1), Code::Overloaded));
    let asker = Asker::new(&views);
    let question = [pattern(Some("s3"), None, None)];
    asker.repeat(100, &question).await;
    views.asked();
    views.set("near", Behavior::AnswersAfter(ms(60)));
    assert!(asker.lookup(&question).await.unwrap() == matching(&question));
    assert!(views.asked().split(' ').count() > 2, "two others were asked, and refused");
}

/// Where no single view serves all that is asked for, it is asked of several in parts, each of
/// which may be hedged. Their requests are counted once, so hedges stay one in twenty.
#[tokio::test(start_paused = true)]
async fn parts_of_parts_earn_no_hedges_twice() {
    let views = FakeViews::new();
    views.add("whole", (0, 1), true, Behavior::FailsAfter(ms(1), Code::Unavailable));
    views.add("half0", (0, 2), false, Behavior::AnswersAfter(ms(2)));
    views.add("half1", (1, 2), false, Behavior::AnswersAfter(ms(2)));
    let asker = Asker::new(&views);
    while asker.fanout.health().hedges.spend(1) {}
    let question = [pattern(None, None, None)];
    // The view that serves all fails, and two others answer: three requests.
    asker.lookup(&question).await.unwrap();
    assert_eq!((views.asked().as_str(), asker.fanout.total.requests()), ("whole half0 half1", 3));
    asker.fanout.health().hedges.earn(17);
    assert!(asker.fanout.health().hedges.spend(1), "three and seventeen are twenty");
    asker.lookup(&question).await.unwrap();
    asker.fanout.health().hedges.earn(16);
    assert!(!asker.fanout.health().hedges.spend(1), "and not more");
}
