//! No lost or damaged file makes a node delete another one.
//!
//! A cluster lives through a [`Scene`], and ends. The test lists whatever files one node has left,
//! spoils one or two, and starts that node without its peers. The node must keep all its other
//! files. With its peers, it must then serve everything, if need be after a repair. Otherwise it
//! must still have its files, and serve everything once the spoiled ones are put back.

mod files;
mod scene;

use anyhow::{Context, Result, ensure};
use beam_tests::{seconds, seeds, simulate, try_simulate};
use beam_wire::env::Env;
use beam_wire::message::log::Entry;
use beam_wire::probe::{self, Branch, Bug, Observer};
use beam_wire::{Epoch, LogIndex};
use files::{Fault, Files, Harm};
use scene::{ClusterOnFiles, End, Past, Scene, Stopped, Victim};
use std::cell::Cell;
use std::rc::Rc;

const PASTS: [Past; 3] = [Past::Written, Past::Truncated, Past::Repartitioned];
const ENDS: [End; 2] = [End::Stopped, End::Killed];

/// The pairs of faults that the long tier tries in each scene, beside all single ones.
const PAIRS: usize = 15;

#[test]
fn the_last_copy_survives_the_loss_of_a_record() -> Result<()> {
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
}

/// Plants a bug on this thread.
struct Planted(Cell<Option<Bug>>);

impl Observer for Planted {
    fn is_planted(&self, bug: Bug) -> bool {
        self.0.get() == Some(bug)
    }
    fn reached(&self, _: Branch) {}
    fn served(&self, _: Epoch, _: LogIndex, _: &[Entry]) {}
    fn released(&self, _: Epoch, _: LogIndex) {}
    fn may_read(&self, _: Epoch, _: LogIndex) {}
    fn queued(&self, _: &'static str, _: usize) {}
}

#[test]
#[ignore = ".ci/long large"]
fn planted_deletions_are_found() -> Result<()> {
    let trial = Trial::new(1, Scene(Victim::Single, Past::Repartitioned, End::Killed))?;
    let planted = Rc::new(Planted(Cell::new(None)));
    probe::observe(planted.clone());
    for (bug, file) in [
        (Bug::AbsenceTakenForDiscard, "node-va/view/1/view.txt"),
        (Bug::UnlistedViewRemoved, "node-va/view/holdings.json"),
        (Bug::LostJournalTakenForEmpty, "node-va/log/journal"),
    ] {
        planted.0.set(Some(bug));
        let found = trial.judge(&[Harm(Fault::Delete, file.into())]);
        println!("{bug:?}: {:#}", found.err().with_context(|| format!("{bug:?} survives"))?);
    }
    Ok(())
}

#[test]
fn a_sample_of_faults_deletes_nothing() -> Result<()> {
    for seed in seeds(0..3) {
        let victim = [Victim::Single, Victim::Member, Victim::Spare][seed as usize % 3];
        let scene = with_chance(seed, |chance| pick(&scenes_of(victim), chance));
        let trial = Trial::new(seed, scene)?;
        for harms in trial.draw_cases(&[1, 1, 2]) {
            trial.judge(&harms)?;
        }
    }
    Ok(())
}

#[test]
#[ignore = ".ci/long large"]
fn no_fault_of_a_single_node_deletes_anything() -> Result<()> {
    try_all(Victim::Single)
}

#[test]
#[ignore = ".ci/long large"]
fn no_fault_of_a_member_deletes_anything() -> Result<()> {
    try_all(Victim::Member)
}

#[test]
#[ignore = ".ci/long large"]
fn no_fault_of_a_spare_deletes_anything() -> Result<()> {
    try_all(Victim::Spare)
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
            let intact = try_simulate(seed, async |world| scene.play(world).await)?;
            let usual = try_simulate(intact.next_seed, async |world| {
                let mut story = ClusterOnFiles::prepare(world, scene, &intact).await?;
                start_alone(&mut story, scene).await?;
                story.as_if_killed()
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
        try_simulate(stopped.next_seed, async |world| {
            let mut story = ClusterOnFiles::prepare(world, scene, stopped).await?;
            if let Err(why) = start_alone(&mut story, scene).await {
                println!("it does not start: {why:#}");
                return story.as_if_killed().map(Some);
            }
            check(&story.as_if_killed()?.files)?;

            story.cluster.start_nodes(scene.peers()).await?;
            let Err(why) = story.check_served().await else { return Ok(None) };
            println!("it does not serve: {why:#}");
            story.stop().await.map(Some)
        })
    }
}

async fn start_alone(story: &mut ClusterOnFiles, scene: Scene) -> Result<()> {
    story.cluster.start_node(scene.victim()).await?;
    story.cluster.sleep(seconds(3)).await;
    Ok(())
}

fn with_chance<T>(seed: u64, draw: impl FnOnce(&Env) -> T) -> T {
    simulate(seed, async |world| Ok(draw(&world.env("chance"))))
}

fn pick<T: Clone>(all: &[T], chance: &Env) -> T {
    all[chance.random_below(all.len())].clone()
}
