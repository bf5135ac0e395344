//! Tests of certificates that name their databases.

use super::{authority, env};
use crate::authority::{key_pair, leaf_params, new_key};
use crate::certificate::Certificate;
use crate::*;
use beam_wire::database::{Grant, Principal};
use beam_wire::{Identity, Name};
use rcgen::{CertificateParams, DnType, Issuer};

fn alice(rest: &str) -> Principal {
    format!("spiffe://beam/client/alice/role/{rest}").parse().unwrap()
}

#[test]
fn every_kind_of_renewal_keeps_the_databases() {
    let env = env();
    let authority = authority(&env, "beam");
    // The second value says whether earlier releases, which parse the URI as an identity, accept
    // the certificate.
    for (rest, is_accepted) in [
        ("writer", true),
        ("writer/all-databases", true),
        ("admin", true),
        ("writer/databases/blog/shop", false),
        ("admin/databases/default", false),
    ] {
        let principal = alice(rest);
        let dir = tempfile::tempdir().unwrap();
        let check = || {
            let found = Credentials::load(dir.path(), "alice").unwrap();
            assert_eq!(*found.grant(), principal.grant, "{rest}");
            assert_eq!(found.tls(&env).unwrap().grant(), principal.grant, "{rest}");
            assert_eq!(found.parsed.uris[0].parse::<Identity>().is_ok(), is_accepted, "{rest}");
            found.parsed.serial
        };
        authority.save(dir.path()).unwrap();
        authority.issue_to(&env, &principal, days(1)).unwrap().save(dir.path()).unwrap();
        let issued = check();

        authority.renew(&env, &dir.path().join("alice.pem")).unwrap();
        let renewed = check();
        assert_ne!(renewed, issued);

        ensure(
            &env,
            dir.path(),
            &Name::new("beam").unwrap(),
            std::slice::from_ref(&principal.identity),
        )
        .unwrap();
        assert_ne!(check(), renewed);

        let request =
            Request::create(dir.path(), &principal, Some(&"example.org".parse().unwrap())).unwrap();
        assert_eq!(request.uri, format!("spiffe://example.org/beam/beam/client/alice/role/{rest}"));
    }
}

/// Another authority may copy the subject from a request, and check only the URI.
#[test]
fn the_subject_grants_nothing_under_another_authority() {
    let env = env();
    let new_pair = || key_pair(&new_key(&env), "the new key").unwrap();
    let mut root = CertificateParams::default();
    root.distinguished_name.push(DnType::CommonName, "Example Company");
    let company = Issuer::new(root, new_pair());

    let params = leaf_params(&alice("writer/all-databases")).unwrap();
    let signed = params.signed_by(&new_pair(), &company).unwrap();
    let certificate = Certificate::read(signed.der(), "it").unwrap();
    assert!(certificate.subject.contains("OU=all-databases"), "{}", certificate.subject);
    assert_eq!(
        certificate.principal("it").unwrap().grant,
        Grant::Only([Default::default()].into())
    );
}
