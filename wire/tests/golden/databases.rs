//! Samples of the calls about databases, of the option that names one, and of envelopes.

use super::values::version;
use super::{Samples, hex};
use beam_wire::database::{Catalog, Envelope};
use beam_wire::message::database::*;
use beam_wire::message::indexes::ApiAllIndexes;
use beam_wire::message::tagged::Encoded;
use beam_wire::{DatabaseId, DatabaseName, LogIndex, Position, TransactionId};

pub fn add(samples: &mut Samples) {
    let (id, name): (_, DatabaseName) = (DatabaseId(300), "Shop".parse().unwrap());
    let envelopes = [
        ("in", Envelope::In(id)),
        ("create", Envelope::Create(id, name.clone())),
        ("drop", Envelope::Drop(id)),
    ];
    for (label, envelope) in envelopes {
        samples.text("EntryEnvelope", label, hex(&envelope.put_on(&"body".into())));
    }
    samples.add("id", DatabaseKey::Id(id));
    samples.add("name", DatabaseKey::Name(name.clone()));
    samples.text(
        "DatabaseKey",
        "option",
        hex(&Encoded::of(&InDatabase::new(name.clone(), ApiAllIndexes)).bytes()),
    );

    let mut catalog = Catalog::default();
    catalog.create(id, name.clone(), LogIndex(7));
    catalog.drop(id, LogIndex(9));
    samples.add("one", ViewDatabases { at: version(), name: Some(name.clone()) });
    samples.add("one", ApiDatabases { position: Position::Latest, name: Some(name.clone()) });
    samples.add("one", DatabaseList { version: version(), databases: catalog.clone().into() });
    samples.add(
        "one",
        Databases { catalog, written: vec![(id, LogIndex(9))], oldest: vec![(id, LogIndex(8))] },
    );

    for (label, change) in [("create", DatabaseChange::Create), ("drop", DatabaseChange::Drop)] {
        let id = TransactionId::new(LogIndex(7), 300);
        samples.add(
            label,
            ApiChangeDatabase { id, name: name.clone(), change, user: "ann".parse().ok() },
        );
    }
}
