//! Leaders that pause, and leaders whose timers differ from those of their followers.

use super::prepared;
use beam_tests::{ms, name};

#[test]
fn a_leader_that_pauses_regularly_does_not_get_leadership_back_each_time() {
    prepared(590, async |mut nodes| {
        nodes.options.stable_for = ms(1_000);
        nodes.start_led_by_va().await;
        nodes.env.sleep(ms(1_000)).await;
        let before = nodes.term();
        for _ in 0..8 {
            nodes.world.net().stall(nodes.machines["log-va"].address, ms(400));
            nodes.env.sleep(ms(3_500)).await;
        }
        assert_eq!(nodes.term() - before, 3, "it is replaced, returns, and is replaced for good");
        // It leads again once the pauses have ended.
        nodes.wait_until_led_by("log-va").await;
    });
}

/// As during a rolling change of `election_max_ms`.
#[test]
fn a_leader_with_long_timers_keeps_followers_with_default_ones() {
    prepared(591, async |mut nodes| {
        nodes.options.preferred = Some(name("va"));
        nodes.options.stable_for = ms(1_000);
        nodes.options.timer_settings.election = Some((ms(5_000), ms(7_000)));
        nodes.start("log-va").await;
        nodes.options.timer_settings.election = None;
        nodes.start("log-or").await;
        nodes.start("log-ie").await;
        nodes.wait_until_led_by("log-va").await;
        let before = nodes.term();
        nodes.env.sleep(ms(10_000)).await;
        assert_eq!((nodes.term(), nodes.leader().as_deref()), (before, Some("log-va")));
    });
}
