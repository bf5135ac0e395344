//! Which programs use the cluster, and where they run.

use crate::chance::Chance;
use crate::work::Job;
use std::time::Duration;

/// A client that does one job again and again.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Program {
    pub job: Job,
    /// The number of the program among the programs of its job.
    pub number: usize,
    /// The number of its datacenter.
    pub home: usize,
    /// The mean pause between two calls.
    pub pause: Duration,
}

/// Each job has a chance of its own, so that a new job changes no other draw.
pub fn draw(seed: u64, jobs: &[Job], datacenters: usize, usual_pause: Duration) -> Vec<Program> {
    // Some applications write in one datacenter only. The others then have idle nodes, which may
    // serve old data for longer.
    let chance = Chance::new(seed, "the busy datacenter");
    let busy = chance.one_in(4).then(|| chance.below(datacenters));

    let mut programs = Vec::new();
    for &job in jobs {
        let chance = Chance::new(seed, &format!("the programs of {job:?}"));
        let mut homes = match job {
            Job::Query => Vec::from_iter(0..datacenters),
            Job::Write => vec![0, chance.below(datacenters)],
            _ => (0..chance.pick(&[0, 1, 1, 2])).map(|_| chance.below(datacenters)).collect(),
        };
        if let Some(busy) = busy
            && !matches!(job, Job::Query | Job::Watch)
        {
            homes.fill(busy);
        }

        let pause = usual_pause.mul_f64(job.rarity());
        programs.extend(homes.into_iter().enumerate().map(|(number, home)| Program {
            job,
            number,
            home,
            pause,
        }));
    }
    programs
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_programs_of_a_job_do_not_depend_on_the_list_of_jobs() {
        let pause = Duration::from_secs(1);
        for seed in 0..20 {
            let one_by_one = Job::ALL.iter().flat_map(|job| draw(seed, &[*job], 3, pause));
            assert_eq!(Vec::from_iter(one_by_one), draw(seed, Job::ALL, 3, pause));
        }
    }
}
