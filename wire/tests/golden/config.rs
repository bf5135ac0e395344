//! Samples of the checks of a node's configuration.

use crate::Samples;
use beam_wire::Name;
use beam_wire::message::config::{
    ClientCertificate, ConfigReport, NodeConfig, NodeConfigReply, UnappliedTopology,
};
use std::time::Duration;

pub fn add(samples: &mut Samples) {
    let name = |text| Name::new(text).unwrap();
    samples.add("all", NodeConfig::All);
    samples
        .add("own", NodeConfig::Own { reached: vec![(name("a"), ([192, 0, 2, 1], 300).into())] });

    let refused = UnappliedTopology::Refused("x".into());
    samples.add("refused", refused.clone());
    samples.add("deferred", UnappliedTopology::Deferred(vec!["x".into()]));

    let certificate = ClientCertificate {
        client: name("c"),
        boot: 7,
        is_admin: true,
        not_before: Duration::from_secs(2),
        not_after: Duration::from_secs(3),
    };
    samples.add("admin", certificate.clone());

    let report = ConfigReport {
        node: name("a"),
        time: Duration::from_secs(4),
        unapplied: Some(refused),
        unanswered: vec![(name("b"), "y".into())],
        authority_expiry: Duration::from_secs(5),
        clients: vec![certificate],
    };
    samples.add("full", report.clone());
    samples.add("one", NodeConfigReply { reports: vec![report] });
}
