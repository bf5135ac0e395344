//! Samples of the calls about backups.

use super::Samples;
use super::values::version;
use beam_wire::Timestamp;
use beam_wire::message::backup::*;
use beam_wire::message::log::Place;
use beam_wire::message::ownership::*;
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
    samples.add("failed", failed);
    let status = BackupStatus { report, age: Duration::from_secs(2), drill: Some(passed) };
    samples.add("one", status.clone());
    samples.add("one", Backups { backups: vec![status.clone()], committed: Some(version()) });
    add_ownership(samples, status);
}

fn add_ownership(samples: &mut Samples, status: BackupStatus) {
    samples.add("other_owner", RefusalKind::OtherOwner);
    samples.add("other_history", RefusalKind::OtherHistory);
    samples.add("fenced", RefusalKind::Fenced);
    let refusal = BackupRefusal { kind: RefusalKind::Fenced, why: "epoch 9".into() };
    samples.add("one", refusal.clone());
    let refusal = Some(refusal);
    let ownership = Ownership {
        epoch: version().epoch,
        generation: 300,
        restored_at: Some(version()),
        refusal: refusal.clone(),
    };
    samples.add("one", ownership.clone());

    let upload = Upload { sent_bytes: 7, total_bytes: 300 };
    let activity = WriterActivity { failing_for: Duration::from_secs(2), upload: Some(upload) };
    samples.add("one", upload);
    samples.add("one", activity);

    let url = status.report.url.clone();
    samples.add("one", LogBackupDetails { archived: Some(version()) });
    samples.add("one", ApiBackupDetails { archived: Some(version()) });
    samples.add(
        "report",
        LogBackupUpdate::Report(status.report.clone(), Some(Place::of(version())), activity),
    );
    samples.add("ownership", LogBackupUpdate::Ownership(url.clone(), ownership.clone()));
    let details =
        BackupDetails { status, activity, awaits_writer: true, refusal, writers: vec![300] };
    samples.add("one", details.clone());
    let ownerships = [(url, ownership)].into();
    samples.add(
        "one",
        DetailedBackups { backups: vec![details], ownerships, committed: Some(version()) },
    );
}
