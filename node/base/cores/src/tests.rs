use super::*;
use std::sync::Barrier;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

/// A leader that wants all cores until it is dropped.
struct Greedy {
    /// The helpers that are in a step.
    helpers: Arc<AtomicUsize>,
    is_done: Arc<AtomicBool>,
    thread: Option<std::thread::JoinHandle<()>>,
}

impl Greedy {
    fn start(cores: &Cores) -> Greedy {
        let mut greedy = Greedy { helpers: Arc::default(), is_done: Arc::default(), thread: None };
        let (cores, helpers, is_done) =
            (cores.clone(), greedy.helpers.clone(), greedy.is_done.clone());
        let lead = move || {
            let _core = cores.occupy();
            let step = || {
                let _helping = Counted::of(&helpers);
                std::thread::sleep(Duration::from_millis(2));
                !is_done.load(Relaxed)
            };
            cores.lead(&step, |recruit| {
                while !is_done.load(Relaxed) {
                    recruit(usize::MAX);
                    std::thread::sleep(Duration::from_millis(1));
                }
            });
        };
        greedy.thread = Some(std::thread::Builder::new().spawn(lead).unwrap());
        greedy
    }
}

impl Drop for Greedy {
    fn drop(&mut self) {
        self.is_done.store(true, Relaxed);
        self.thread.take().unwrap().join().unwrap();
    }
}

/// Waits until some teams have so many helpers in several looks in a row.
#[track_caller]
fn await_helpers(teams: &[&Greedy], expected: &[usize]) {
    let mut in_a_row = 0;
    for _ in 0..20_000 {
        let found = Vec::from_iter(teams.iter().map(|team| team.helpers.load(Relaxed)));
        in_a_row = if found == expected { in_a_row + 1 } else { 0 };
        if in_a_row == 10 {
            return;
        }
        std::thread::sleep(Duration::from_millis(1));
    }
    panic!("the teams never have {expected:?} helpers");
}

#[test]
fn teams_share_the_cores_that_no_leader_needs() {
    let cores = Cores::new(8);
    let first = Greedy::start(&cores);
    await_helpers(&[&first], &[7]);

    let second = Greedy::start(&cores);
    await_helpers(&[&first, &second], &[3, 3]);

    let small = [cores.occupy(), cores.occupy()];
    await_helpers(&[&first, &second], &[2, 2]);

    drop((small, second));
    await_helpers(&[&first], &[7]);
}

#[test]
fn results_keep_their_order_with_any_number_of_cores() {
    for cores in [
        Cores::default(),
        Cores::new(1),
        Cores::new(2),
        Cores::new(16),
        Cores::new(4).in_background(),
    ] {
        let squares = cores.map(0..1000u64, |number| {
            cores.map([number, number], |same| same).iter().product::<u64>()
        });
        assert!(squares.into_iter().eq((0..1000).map(|number| number * number)));
        assert_eq!(
            cores.try_map(0..1000, |number| if number % 300 == 299 { Err(number) } else { Ok(()) }),
            Err(299)
        );
    }
}

#[test]
fn all_cores_work_at_once_and_a_panic_frees_them() {
    let cores = Cores::new(4);
    let failing = || cores.map(0..100, |number| assert!(number % 10 != 9));
    assert!(std::panic::catch_unwind(std::panic::AssertUnwindSafe(failing)).is_err());

    let all_four = Barrier::new(4);
    assert_eq!(
        cores
            .map(0..4, |_| all_four.wait().is_leader())
            .into_iter()
            .filter(|is_last| *is_last)
            .count(),
        1
    );
}
