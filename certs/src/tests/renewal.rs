//! Tests of renewals, and of files that change while a process runs.

use super::{GOOD, authority, client, env, name, node, shake_tls};
use crate::*;
use beam_wire::env::sim::SimWorld;
use std::fs;
use std::path::Path;

fn read(dir: &Path, name: &str) -> Credentials {
    Credentials::load(dir, name).unwrap()
}

fn der(credentials: &Credentials) -> Vec<u8> {
    credentials.certificate().to_vec()
}

#[test]
fn a_stored_renewal_outlasts_the_copied_certificate() {
    SimWorld::run(1, async |world| {
        let env = world.env("host");
        let [issuing, copied, state] = [(); 3].map(|()| tempfile::tempdir().unwrap());
        let authority = authority(&env, "beam");
        let first = authority.issue(&env, &node("beam", "a"), Duration::from_secs(100)).unwrap();
        first.save(issuing.path()).unwrap();
        first.save(copied.path()).unwrap();

        env.sleep(Duration::from_secs(60)).await;
        authority.renew(&env, &issuing.path().join("a.pem")).unwrap();
        let second = read(issuing.path(), "a");
        assert_eq!(second.not_after(), first.not_after() + Duration::from_secs(60));
        let mut renewals = Renewals::default();
        assert!(renewals.add(&env, &first, vec![der(&second), der(&first)]).unwrap().is_empty());
        assert_eq!(renewals.certificates(), [der(&second)], "the older one is dropped");
        let files = CredentialFiles::new(copied.path().into(), "a", Some(state.path().into()));
        files.store(&renewals).unwrap();

        env.sleep(Duration::from_secs(60)).await;
        assert!(matches!(first.tls(&env), Err(CertError::Expired { .. })));
        let tls = files.load(&env).unwrap().tls(&env).unwrap();
        assert_eq!(shake_tls(&tls, &tls), GOOD);

        let stored = state.path().join("a.renewed");
        let whole = fs::read(&stored).unwrap();
        fs::write(&stored, &whole[..200]).unwrap();
        assert!(files.load(&env).unwrap_err().to_string().contains("a.renewed is invalid"));
        // A new key makes the stored file irrelevant, whole or damaged.
        let new_key = authority.issue(&env, &node("beam", "a"), days(1)).unwrap();
        new_key.save(copied.path()).unwrap();
        assert_eq!(der(&files.load(&env).unwrap()), der(&new_key));
        fs::write(&stored, whole).unwrap();
        assert_eq!(der(&files.load(&env).unwrap()), der(&new_key));
    });
}

#[test]
fn a_revoked_key_is_not_renewed_even_by_a_machine_that_does_not_know() {
    SimWorld::run(2, async |world| {
        let env = world.env("host");
        for by_name in [true, false] {
            let dir = tempfile::tempdir().unwrap();
            let file = dir.path().join("alice.pem");
            let unaware = authority(&env, "beam");
            unaware.save(dir.path()).unwrap();
            let first = unaware.issue(&env, &client("beam"), days(1)).unwrap();
            first.save(dir.path()).unwrap();
            let what = if by_name {
                Revoked::Name(name("alice"))
            } else {
                Revoked::Serial(first.parsed.serial.clone())
            };
            let mut list = Revocations::default();
            list.add([unaware.revoke(&env, what).unwrap()]);

            for _ in 0..2 {
                env.sleep(Duration::from_secs(10)).await;
                unaware.renew(&env, &file).unwrap();
            }
            let stolen = read(dir.path(), "alice");
            let mut server = unaware.issue(&env, &node("beam", "a"), days(1)).unwrap();
            assert_eq!(shake_tls(&stolen.tls(&env).unwrap(), &server.tls(&env).unwrap()), GOOD);
            server.revoke(&env, &list).unwrap();
            let refusal = shake_tls(&stolen.tls(&env).unwrap(), &server.tls(&env).unwrap()).1;
            assert_eq!(refusal.unwrap_err(), "invalid peer certificate: Revoked");
            let mut renewals = Renewals::default();
            renewals.add(&env, &server, vec![der(&stolen)]).unwrap();
            assert!(renewals.certificates().is_empty());

            list.save(dir.path()).unwrap();
            let aware = Authority::load(dir.path()).unwrap();
            assert!(matches!(aware.renew(&env, &file), Err(CertError::Revoked { .. })));
            aware.issue(&env, &client("beam"), days(1)).unwrap().save(dir.path()).unwrap();
            aware.renew(&env, &file).unwrap();
            read(dir.path(), "alice").tls(&env).unwrap();
        }
    });
}

#[test]
fn only_certificates_of_a_trusted_authority_are_renewed_and_stored() {
    let env = env();
    let dir = tempfile::tempdir().unwrap();
    let ours = authority(&env, "beam");
    let foreign = authority(&env, "beam").issue(&env, &client("beam"), days(1)).unwrap();
    foreign.save(dir.path()).unwrap();
    assert!(matches!(
        ours.renew(&env, &dir.path().join("alice.pem")),
        Err(CertError::OtherAuthority { .. })
    ));

    let server = ours.issue(&env, &node("beam", "a"), days(1)).unwrap();
    let mut renewals = Renewals::default();
    let refused =
        renewals.add(&env, &server, vec![der(&foreign), b"hello".to_vec(), Vec::new()]).unwrap();
    assert!(
        matches!(refused[..], [CertError::OtherAuthority { .. }, CertError::Malformed { .. }, _]),
        "{refused:?}"
    );
    assert!(renewals.certificates().is_empty());
}

#[tokio::test(start_paused = true)]
async fn the_root_of_a_secret_counts_only_without_named_authorities() {
    let env = env();
    let [company, named] = [(), ()]
        .map(|()| authority(&env, "beam").issue(&env, &node("beam", "a"), days(1)).unwrap());
    for folder in ["", "a"] {
        let (dir, other) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let secret = dir.path().join(folder);
        company.save(&secret).unwrap();
        for (old, new) in [("a.pem", "tls.crt"), ("a.key", "tls.key"), ("ca.pem", "ca.crt")] {
            fs::rename(secret.join(old), secret.join(new)).unwrap();
        }
        assert_eq!(read(dir.path(), "a").roots(), company.roots());

        named.save(other.path()).unwrap();
        fs::copy(other.path().join("ca.pem"), dir.path().join("ca.pem")).unwrap();
        assert_eq!(read(dir.path(), "a").roots(), named.roots());

        fs::write(dir.path().join("ca.pem"), "").unwrap();
        assert!(Credentials::load(dir.path(), "a").is_err(), "an empty bundle trusts nobody");
    }
}

#[tokio::test(start_paused = true)]
async fn a_secret_is_reloaded_after_a_switch_of_its_links() {
    let env = env();
    let authority = authority(&env, "beam");
    for folder in ["", "a"] {
        let dir = tempfile::tempdir().unwrap();
        let secret = dir.path().join(folder);
        let files = [("a.pem", "tls.crt"), ("a.key", "tls.key"), ("ca.pem", "ca.crt")];
        let mount = |version: &str| {
            let issued = authority.issue(&env, &node("beam", "a"), days(1)).unwrap();
            let real = secret.join(version);
            issued.save(&real).unwrap();
            files.iter().for_each(|(old, new)| fs::rename(real.join(old), real.join(new)).unwrap());
            std::os::unix::fs::symlink(version, secret.join("..new")).unwrap();
            fs::rename(secret.join("..new"), secret.join("..data")).unwrap();
            der(&issued)
        };
        let first = mount("..1");
        for (_, file) in files {
            std::os::unix::fs::symlink(format!("..data/{file}"), secret.join(file)).unwrap();
        }
        let current = read(dir.path(), "a");
        assert_eq!(der(&current), first);
        assert_eq!(
            inspect(&env, dir.path()).unwrap().iter().filter(|found| found.usable.is_ok()).count(),
            2
        );

        let (found, mut finds) = tokio::sync::mpsc::unbounded_channel();
        let tell =
            move |read: Result<Credentials, CertError>| found.send(der(&read.unwrap())).unwrap();
        let watching = watch_credentials(env.clone(), dir.path().into(), "a".into(), current, tell);
        let _watching = env.tasks().serve("certs.watch", watching);
        let second = mount("..2");
        assert_eq!(finds.recv().await, Some(second));
    }
}
