//! Chooses one of several replicas. Near ones that are up to date come first. Among those the
//! choice is random, and fast and idle ones get more requests.

use super::hedge::DELAY;
use beam_wire::Name;
use std::time::Duration;

/// What is known of a view when it may be chosen.
#[derive(Clone, Debug, PartialEq)]
pub struct Candidate {
    /// The view.
    pub view: Name,
    /// The view is in our own datacenter.
    pub home: bool,
    /// The priority of the view's SRV record (RFC 2782). Of several views in the same state, those
    /// with the lowest value are asked.
    pub priority: u16,
    /// The view's share of requests, also from its SRV record.
    pub weight: u16,
    /// How many entries it must still apply before it can answer.
    pub behind: u64,
    /// The view is about to stop: ask it only when no other view is left.
    pub draining: bool,
    /// The view failed or was slow lately: ask it only when no other view can answer.
    pub ejected: bool,
    /// Our own requests that it has not answered yet.
    pub in_flight: u32,
    /// The mean latency of its recent answers of this kind. A single slow answer hardly changes it;
    /// several do.
    pub latency: Duration,
    /// Without an answer after this time, another view is asked as well.
    pub hedge_delay: Duration,
    /// The part of its latency that is due to the network.
    pub round_trip: Duration,
}

/// A view of our own datacenter that lacks more entries than this is asked after up-to-date ones
/// elsewhere: catching up takes longer than a round trip.
const BEHIND_MAX: u64 = 5_000;

/// The index of the candidate to ask. Takes two candidates of the best tier at random, and prefers
/// the one that should answer sooner ("the power of two choices", Mitzenmacher 2001). The chance
/// falls with the square of the expected latency. So a slow view gets few requests, but enough to
/// notice when it recovers. It grows with the weight in DNS.
///
/// # Panics
/// If there is no candidate.
pub fn choose(candidates: &[&Candidate], random_below: &mut dyn FnMut(usize) -> usize) -> usize {
    let best = candidates.iter().map(|c| tier(c)).min().expect("there is something to choose from");
    let tier: Vec<usize> = (0..candidates.len()).filter(|i| tier(candidates[*i]) == best).collect();
    let a = random_below(tier.len());
    if tier.len() == 1 {
        return tier[a];
    }
    let b = (a + 1 + random_below(tier.len() - 1)) % tier.len();
    let (a, b) = (tier[a], tier[b]);
    let [slowness_a, slowness_b] = [a, b].map(|i| expected_us(candidates[i]).pow(2));
    let [weight_a, weight_b] = [a, b].map(|i| srv_weight(candidates[i]));
    // The slower b, the more often a.
    let (for_a, for_b) = (slowness_b * weight_a, slowness_a * weight_b);
    let chance_of_a = (for_a * CHANCES as u128 / (for_a + for_b)) as usize;
    if random_below(CHANCES) < chance_of_a { a } else { b }
}

const CHANCES: usize = 1 << 16;

/// The hedge delay for a request to the chosen candidate: the shortest of all candidates in its
/// tier. Its own delay grows when it becomes slow, and would postpone the hedge just then.
///
/// The delay of a nearer candidate is extended by the difference of the distances. Otherwise a
/// healthy view would lose every race against a replica in this process, and be ejected.
pub fn hedge_delay(chosen: usize, candidates: &[&Candidate]) -> Duration {
    let chosen = candidates[chosen];
    let others = candidates.iter().filter(|other| tier(other) == tier(chosen));
    let delays =
        others.map(|other| other.hedge_delay + farther_by(chosen.round_trip, other.round_trip));
    delays.min().unwrap_or(chosen.hedge_delay)
}

/// What a view with a round trip gets in addition to the hedge delay of another view.
pub fn farther_by(round_trip: Duration, of_other: Duration) -> Duration {
    round_trip.saturating_sub(of_other).mul_f64(DELAY.factor)
}

/// The views that could have been chosen instead.
pub fn rivals(chosen: usize, candidates: &[&Candidate]) -> Vec<Name> {
    let chosen = candidates[chosen];
    let others =
        candidates.iter().filter(|other| tier(other) == tier(chosen) && other.view != chosen.view);
    others.map(|other| other.view.clone()).collect()
}

/// The order in which views are preferred, the best first.
pub fn tier(candidate: &Candidate) -> (u8, u16) {
    (state(candidate), candidate.priority)
}

fn state(candidate: &Candidate) -> u8 {
    match (candidate.home, candidate.behind) {
        _ if candidate.draining => 7,
        (_, 0) if candidate.ejected => 5,
        _ if candidate.ejected => 6,
        (true, 0) => 0,
        (true, 1..=BEHIND_MAX) => 1,
        (false, 0) => 2,
        (true, _) => 3,
        (false, _) => 4,
    }
}

/// A weight of 0 has a small chance all the same (RFC 2782).
fn srv_weight(candidate: &Candidate) -> u128 {
    u128::from(candidate.weight) * 16 + 1
}

/// The expected time until an answer, in microseconds: the mean latency, for this request and for
/// each one in flight, and 20 µs for each entry that the view must apply first.
fn expected_us(candidate: &Candidate) -> u128 {
    let answers =
        candidate.latency.as_micros().clamp(1, 60_000_000) * (1 + u128::from(candidate.in_flight));
    answers + u128::from(candidate.behind.min(1 << 32)) * 20
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use rand::{Rng, RngExt, SeedableRng};

    /// A healthy view of our own datacenter, after a change.
    pub fn candidate(name: &str, change: impl FnOnce(&mut Candidate)) -> Candidate {
        let mut candidate = Candidate {
            view: Name::new(name).unwrap(),
            home: true,
            priority: 0,
            weight: 10,
            behind: 0,
            draining: false,
            ejected: false,
            in_flight: 0,
            latency: Duration::from_millis(1),
            hedge_delay: Duration::from_millis(20),
            round_trip: Duration::ZERO,
        };
        change(&mut candidate);
        candidate
    }

    /// How often each of the candidates is chosen in 1,000 times.
    fn shares(candidates: &[Candidate]) -> Vec<u32> {
        let mut rng = seeded(7);
        let mut shares = vec![0; candidates.len()];
        let candidates: Vec<&Candidate> = candidates.iter().collect();
        (0..1000).for_each(|_| shares[choose(&candidates, &mut |n| rng.random_range(0..n))] += 1);
        shares
    }

    fn seeded(seed: u64) -> impl Rng {
        rand::rngs::StdRng::seed_from_u64(seed)
    }

    #[test]
    fn equals_share_evenly() {
        let four = ["a", "b", "c", "d"].map(|n| candidate(n, |_| ()));
        assert!(shares(&four).iter().all(|s| (200..300).contains(s)), "{:?}", shares(&four));
    }

    #[test]
    fn the_slow_and_the_busy_are_asked_rarely_but_asked() {
        let slow = candidate("slow", |c| c.latency = Duration::from_millis(8));
        let shares_slow = shares(&[candidate("quick", |_| ()), slow]);
        assert!((5..40).contains(&shares_slow[1]), "{shares_slow:?}");
        let busy = candidate("busy", |c| c.in_flight = 3);
        let shares_busy = shares(&[candidate("idle", |_| ()), busy]);
        assert!((30..100).contains(&shares_busy[1]), "{shares_busy:?}");
    }

    #[test]
    fn priority_and_weight_of_srv_records_hold() {
        let shares = shares(&[
            candidate("much", |c| c.weight = 30),
            candidate("little", |_| ()),
            candidate("spare", |c| c.priority = 1),
        ]);
        assert!((700..800).contains(&shares[0]) && shares[2] == 0, "{shares:?}");
    }

    #[test]
    fn up_to_date_views_at_home_come_first() {
        let ready = candidate("ready", |_| ());
        let behind = candidate("behind", |c| c.behind = 10);
        let spare = candidate("spare", |c| c.priority = 1);
        let away = candidate("away", |c| c.home = false);
        let far_behind = candidate("far-behind", |c| c.behind = 1_000_000);
        let ejected = candidate("ejected", |c| c.ejected = true);
        let ejected_behind = candidate("ejected-behind", |c| (c.ejected, c.behind) = (true, 1));
        let draining = candidate("draining", |c| c.draining = true);
        let order =
            [&ready, &spare, &behind, &away, &far_behind, &ejected, &ejected_behind, &draining];
        for first in 0..order.len() {
            let left: Vec<&Candidate> = order[first..].iter().rev().copied().collect();
            let chosen = choose(&left, &mut |n| n - 1);
            assert_eq!(left[chosen], order[first]);
        }
    }

    #[test]
    fn a_view_gets_the_time_that_its_distance_takes() {
        let ms = Duration::from_millis;
        let here = candidate("here", |c| c.hedge_delay = ms(1));
        let next_door = candidate("next-door", |c| c.round_trip = ms(2));
        assert_eq!([0, 1].map(|chosen| hedge_delay(chosen, &[&here, &next_door])), [ms(1), ms(4)]);
    }

    #[test]
    fn a_slow_view_has_the_hedge_delay_of_its_quick_replica() {
        let quick = candidate("quick", |_| ());
        let slow = candidate("slow", |c| c.hedge_delay = Duration::from_millis(300));
        let away =
            candidate("away", |c| (c.home, c.hedge_delay) = (false, Duration::from_millis(5)));
        let all = [&quick, &slow, &away];
        assert_eq!(hedge_delay(1, &all), Duration::from_millis(20));
        assert_eq!(hedge_delay(2, &all), Duration::from_millis(5));
        assert_eq!(
            hedge_delay(0, &all[1..]),
            Duration::from_millis(300),
            "it is the only one here"
        );
        assert_eq!(rivals(1, &all), std::slice::from_ref(&quick.view));
    }
}
