//! No lost or damaged file makes a node delete another one.
//!
//! A cluster lives through a [`Scene`], and ends. The test lists whatever files one node has left,
//! spoils one or two, and starts that node without its peers. The node must keep all its other
//! files. With its peers, it must then serve everything, if need be after a repair. Otherwise it
//! must still have its files, and serve everything once the spoiled ones are put back.

mod files;
mod scene;

use anyhow::{Context, Result, ensure};
use beam_testbed::name;
use beam_tests::{seconds, seeds, with_large_stack};
use beam_wire::env::Env;
use beam_wire::env::sim::SimWorld;
use beam_wire::message::log::Entry;
use beam_wire::probe::{self, Branch, Bug, Observer};
use beam_wire::{Epoch, LogIndex};
use files::{Fault, Files, Harm};
use scene::{End, Past, Scene, Site, Stopped, Victim};
use std::rc::Rc;

const PASTS: [Past; 3] = [Past::Written, Past::Truncated, Past::Repartitioned];
const ENDS: [End; 2] = [End::Stopped, End::Killed];

/// The pairs of faults that the long tier tries in each scene, beside all single ones.
const PAIRS: usize = 15;

#[test]
fn the_last_copy_survives_the_loss_of_a_record() {
    with_large_stack(|| {
        let trial = Trial::new(1, Scene(Victim::Single, Past::Repartitioned, End::Killed))?;
        for (fault, file, outcome) in [
            (Fault::Delete, "view/1/view.txt", Outcome::Refused),
            (Fault::Delete, "view/holdings.json", Outcome::Served),
            (Fault::Delete, "log/journal", Outcome::Refused),
            (Fault::Zero, "log/journal", Outcome::Refused),
        ] {
            let found = trial.judge(&[Harm(fault, format!("node-va/{file}").into())])?;
            ensure!(found == outcome, "{fault:?} {file}: {found:?}");
        }
        Ok(())
    });
}

/// Plants a bug on this thread.
struct Planted(Bug);

impl Observer for Planted {
    fn is_planted(&self, bug: Bug) -> bool {
        bug == self.0
    }
    fn reached(&self, _: Branch) {}
    fn served(&self, _: Epoch, _: LogIndex, _: &[Entry]) {}
    fn released(&self, _: Epoch, _: LogIndex) {}
    fn may_read(&self, _: Epoch, _: LogIndex) {}
    fn queued(&self, _: &'static str, _: usize) {}
}

#[test]
#[ignore = ".ci/long large"]
fn planted_deletions_are_found() {
    for (bug, file) in [
        (Bug::AbsenceTakenForDiscard, "node-va/view/1/view.txt"),
        (Bug::UnlistedViewRemoved, "node-va/view/holdings.json"),
        (Bug::LostJournalTakenForEmpty, "node-va/log/journal"),
    ] {
        with_large_stack(move || {
            let trial = Trial::new(1, Scene(Victim::Single, Past::Repartitioned, End::Killed))?;
            probe::observe(Rc::new(Planted(bug)));
            let found = trial.judge(&[Harm(Fault::Delete, file.into())]);
            println!("{bug:?}: {:#}", found.err().with_context(|| format!("{bug:?} survives"))?);
            Ok(())
        });
    }
}

#[test]
fn a_sample_of_faults_deletes_nothing() {
    with_large_stack(|| {
        for seed in seeds(0..3) {
            let victim = [Victim::Single, Victim::Member, Victim::Spare][seed as usize % 3];
            let scene = with_chance(seed, |chance| pick(&scenes_of(victim), chance));
            let trial = Trial::new(seed, scene)?;
            for harms in trial.draw_cases(&[1, 1, 2]) {
                trial.judge(&harms)?;
            }
        }
        Ok(())
    });
}

#[test]
#[ignore = ".ci/long large"]
fn no_fault_of_a_single_node_deletes_anything() {
    with_large_stack(|| try_all(Victim::Single));
}

#[test]
#[ignore = ".ci/long large"]
fn no_fault_of_a_member_deletes_anything() {
    with_large_stack(|| try_all(Victim::Member));
}

#[test]
#[ignore = ".ci/long large"]
fn no_fault_of_a_spare_deletes_anything() {
    with_large_stack(|| try_all(Victim::Spare));
}

fn scenes_of(victim: Victim) -> Vec<Scene> {
    let pasts = if victim == Victim::Spare { &[Past::Truncated][..] } else { &PASTS };
    pasts.iter().flat_map(|past| ENDS.map(|end| Scene(victim, *past, end))).collect()
}

/// Tries each fault of each file in each scene, and reports all that fail.
fn try_all(victim: Victim) -> Result<()> {
    for seed in seeds(0..1) {
        let mut failures = Vec::new();
        for scene in scenes_of(victim) {
            let trial = Trial::new(seed, scene)?;
            let singles = trial.harms().into_iter().map(|harm| vec![harm]);
            for harms in singles.chain(trial.draw_cases(&[2; PAIRS])) {
                failures.extend(trial.judge(&harms).err().map(|error| format!("{error:#}")));
            }
        }
        ensure!(failures.is_empty(), "{}", failures.join("\n"));
    }
    Ok(())
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outcome {
    /// The node has served everything, perhaps after a repair.
    Served,
    /// The node has served everything only after the files were put back.
    Refused,
}

/// A scene that has ended.
struct Trial {
    seed: u64,
    scene: Scene,
    intact: Stopped,
    /// The files after a start without a fault.
    usual: Files,
}

impl Trial {
    fn new(seed: u64, scene: Scene) -> Result<Trial> {
        let prepare = || {
            let intact = SimWorld::run(seed, |world| scene.play(world))?;
            let usual = SimWorld::run(intact.next_seed, async |world| {
                let mut site = Site::prepare(world, scene, &intact).await?;
                start_alone(&mut site, scene).await?;
                site.as_if_killed()
            })?;
            anyhow::Ok(Trial { seed, scene, intact, usual: usual.files })
        };
        prepare().with_context(|| format!("{scene:?}"))
    }

    fn harms(&self) -> Vec<Harm> {
        self.intact.files.harms(self.scene.victim())
    }

    /// Draws cases with these numbers of faults.
    fn draw_cases(&self, counts: &[usize]) -> Vec<Vec<Harm>> {
        let harms = self.harms();
        with_chance(self.seed, |chance| {
            let case = |count: &usize| (0..*count).map(|_| pick(&harms, chance)).collect();
            counts.iter().map(case).collect()
        })
    }

    fn judge(&self, harms: &[Harm]) -> Result<Outcome> {
        let case = format!("{:?}, {harms:?}", self.scene);
        println!("{case}");
        let outcome = self.spoil_and_start(harms).context(case)?;
        println!("{outcome:?}");
        Ok(outcome)
    }

    fn spoil_and_start(&self, harms: &[Harm]) -> Result<Outcome> {
        let mut spoiled = self.intact.clone();
        with_chance(self.seed, |chance| {
            harms.iter().for_each(|harm| spoiled.files.spoil(harm, chance))
        });
        let check_kept =
            |files: &Files| files.check_kept(self.scene.victim(), &spoiled.files, &self.usual);
        let Some(mut refused) = self.start(&spoiled, check_kept)? else {
            return Ok(Outcome::Served);
        };
        check_kept(&refused.files)?;

        harms.iter().for_each(|harm| refused.files.put_back(harm, &self.intact.files));
        let again = self.start(&refused, |_| Ok(())).context("after the files were put back")?;
        ensure!(again.is_none(), "it does not serve after the files were put back");
        Ok(Outcome::Refused)
    }

    /// Starts the victim, checks its files, and starts its peers. Returns what is left if the
    /// victim does not serve.
    fn start(
        &self,
        stopped: &Stopped,
        check: impl Fn(&Files) -> Result<()>,
    ) -> Result<Option<Stopped>> {
        let scene = self.scene;
        SimWorld::run(stopped.next_seed, async |world| {
            let mut site = Site::prepare(world, scene, stopped).await?;
            if let Err(why) = start_alone(&mut site, scene).await {
                println!("it does not start: {why:#}");
                return site.as_if_killed().map(Some);
            }
            check(&site.as_if_killed()?.files)?;

            for peer in scene.peers() {
                site.cluster.start_node(&name(peer)).await?;
            }
            let Err(why) = site.check_served().await else { return Ok(None) };
            println!("it does not serve: {why:#}");
            site.stop().await.map(Some)
        })
    }
}

async fn start_alone(site: &mut Site, scene: Scene) -> Result<()> {
    site.cluster.start_node(&name(scene.victim())).await?;
    site.cluster.env().sleep(seconds(3)).await;
    Ok(())
}

fn with_chance<T>(seed: u64, draw: impl FnOnce(&Env) -> T) -> T {
    SimWorld::run(seed, async |world| draw(&world.env("chance")))
}

fn pick<T: Clone>(all: &[T], chance: &Env) -> T {
    all[chance.random_below(all.len())].clone()
}
