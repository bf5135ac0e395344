//! Samples of the calls about backups.

use super::Samples;
use super::values::version;
use beam_wire::Timestamp;
use beam_wire::message::backup::*;
use std::time::Duration;

pub fn add(samples: &mut Samples) {
    let (url, time) = ("s3://b/db".to_owned(), Timestamp(1_798_293_900_007));
    let report = BackupReport {
        url: url.clone(),
        writer: 300,
        archived: Some(version()),
        lag: Duration::from_millis(1500),
        restorable: Some(Period { from: Timestamp(300), to: time }),
        problem: Some("denied".into()),
    };
    let passed = DrillReport { time, outcome: Ok(Duration::from_secs(3)) };
    let failed = DrillReport { time, outcome: Err("differs".into()) };
    samples.add("one", report.clone());
    samples.add("one", Period { from: Timestamp(300), to: time });
    samples.add("passed", passed.clone());
    samples.add("one", LogBackups { archived: Some(version()) });
    samples.add("one", ApiBackups { archived: None });
    samples.add("report", LogBackupNote::Report(report.clone()));
    samples.add("drill", LogBackupNote::Drill(url.clone(), failed));
    samples.add("forget", LogBackupNote::Forget(url));
    let status = BackupStatus { report, age: Duration::from_secs(2), drill: Some(passed) };
    samples.add("one", status.clone());
    samples.add("one", Backups { backups: vec![status], committed: Some(version()) });
}
