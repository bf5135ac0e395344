use super::*;
use beam_certs::{Validity, inspect};
use clap::Parser;
use std::collections::BTreeMap;

#[derive(Debug, clap::Parser)]
struct Line {
    #[command(flatten)]
    args: Args,
}

/// Runs a command line in a directory of its own, with the committed topology beside it.
fn beam_cert(dir: &Path, line: &str) -> Result<(), String> {
    let topology = dir.join("topology.toml");
    std::fs::write(&topology, include_str!("../../../../../../topology.toml")).unwrap();
    let line = line.replace("T=", &format!("--topology={}", topology.display()));
    let words = ["cert"].into_iter().chain(line.split_whitespace()).map(String::from);
    let at = format!("--dir={}", dir.join("certs").display());
    let line = Line::try_parse_from(words.chain([at])).map_err(|e| e.to_string())?;
    run(line.args).map_err(|e| format!("{e:#}").replace(&format!("{}/", dir.display()), ""))
}

#[test]
fn a_cluster_gets_its_certificates() {
    let dir = tempfile::tempdir().unwrap();
    let run = |line| beam_cert(dir.path(), line);
    assert_eq!(
        run("node T="),
        Err("certs/ca.key does not exist; create it with `beam cert ca`".into())
    );
    run("ca T=").unwrap();
    assert_eq!(run("ca T="), Err("certs/ca.key already exists, and was not overwritten".into()));
    run("node T=").unwrap();
    run("client alice --role=writer").unwrap();
    run("node extra --datacenter=va --roles=view,api").unwrap();
    run("ca T= --roll").unwrap();
    run("node log-va T=").unwrap();
    run("show").unwrap();
    run("show --output=json").unwrap();
    run("renew").unwrap();
    assert_eq!(
        run("renew bob"),
        Err("certs/bob.pem does not exist: issue it with `beam cert node` or `beam cert \
             client`"
            .into())
    );

    let env = Env::real(Arc::new(Resolver::new(&[]).unwrap()));
    let found = inspect(&env, &dir.path().join("certs")).unwrap();
    assert_eq!(found.len(), 2 + 18 + 1 + 1);
    assert!(found.iter().all(|at| at.usable.is_ok()), "{found:?}");
    let names = |file: &str| found.iter().find(|at| at.file == file).unwrap().names.clone();
    assert_eq!(names("extra.pem"), "spiffe://beam/dc/va/node/extra/role/view.api");
    assert_eq!(names("alice.pem"), "spiffe://beam/client/alice/role/writer");
}

fn certificates(dir: &Path) -> BTreeMap<String, CertificateReport> {
    let env = Env::real(Arc::new(Resolver::new(&[]).unwrap()));
    let found = inspect(&env, &dir.join("certs")).unwrap();
    found.into_iter().map(|report| (report.file.clone(), report)).collect()
}

#[test]
fn nodes_do_not_expire_on_the_same_day() {
    let dir = tempfile::tempdir().unwrap();
    beam_cert(dir.path(), "ca T=").unwrap();
    beam_cert(dir.path(), "node T=").unwrap();
    let found = certificates(dir.path());
    let mut ends: Vec<u64> = found
        .values()
        .filter(|report| !report.is_authority)
        .map(|report| report.not_after.as_secs())
        .collect();
    ends.sort_unstable();
    let apart = ends.windows(2).map(|pair| pair[1] - pair[0]).min().unwrap();
    assert!(apart > 20 * 60 * 60, "{apart} s");
    // A renewal keeps them apart.
    let lifetime =
        |file: &str| Validity::from(&certificates(dir.path())[file]).lifetime().as_secs();
    let before = lifetime("log-va.pem");
    beam_cert(dir.path(), "renew log-va").unwrap();
    assert!(lifetime("log-va.pem").abs_diff(before) <= 1);
}

#[test]
fn a_certificate_is_not_replaced_by_one_for_somebody_else() {
    let dir = tempfile::tempdir().unwrap();
    let run = |line| beam_cert(dir.path(), line);
    let names = |file: &str| certificates(dir.path())[file].names.clone();
    run("ca T=").unwrap();
    run("node log-va T=").unwrap();
    assert!(run("client log-va").unwrap_err().contains("is the certificate of a node"));
    assert_eq!(names("log-va.pem"), "spiffe://beam/dc/va/node/log-va/role/log");
    run("client alice --role=writer").unwrap();
    assert!(
        run("node alice --datacenter=va --roles=view")
            .unwrap_err()
            .contains("is the certificate of a client")
    );
    run("client alice").unwrap();
    assert_eq!(names("alice.pem"), "spiffe://beam/client/alice/role/writer");
    assert!(run("client alice --role=reader").unwrap_err().contains("beam cert revoke alice"));
    run("revoke alice").unwrap();
    run("client alice --role=reader").unwrap();
    assert_eq!(names("alice.pem"), "spiffe://beam/client/alice/role/reader");
}

#[test]
fn a_client_keeps_its_databases_until_others_are_named() {
    let dir = tempfile::tempdir().unwrap();
    beam_cert(dir.path(), "ca T=").unwrap();
    for (line, databases) in [
        ("client alice", "default"),
        ("revoke alice", "default"),
        ("client alice --database=shop --database=Blog --database=shop", "Blog shop"),
        ("client alice --role=admin", "Blog shop"),
        ("revoke alice", "Blog shop"),
        ("renew alice", "Blog shop"),
        ("revoke alice", "Blog shop"),
        ("client alice --database=default", "default"),
        ("renew alice", "default"),
        ("revoke alice", "default"),
        ("client alice --role=writer --all-databases", "(all)"),
        ("renew alice", "(all)"),
        ("revoke alice", "(all)"),
        ("client alice --role=reader", "(all)"),
        ("revoke alice", "(all)"),
        ("client alice --database=default", "default"),
        ("client alice --role=admin", "(all)"),
        ("revoke alice", "(all)"),
        ("client alice --role=writer", "default"),
    ] {
        beam_cert(dir.path(), line).unwrap();
        let report = certificates(dir.path()).remove("alice.pem").unwrap();
        assert_eq!(databases::cell(&report.principal.unwrap().grant), databases, "after {line}");
        assert_eq!(report.usable.is_ok(), line != "revoke alice", "after {line}");
    }
}

#[test]
fn a_stolen_certificate_is_revoked_and_its_owner_gets_a_new_one() {
    let dir = tempfile::tempdir().unwrap();
    let run = |line: &str| beam_cert(dir.path(), line);
    run("ca T=").unwrap();
    for client in ["alice", "bob"] {
        run(&format!("client {client}")).unwrap();
    }
    let state = |file: &str| {
        certificates(dir.path())[file].usable.as_ref().map_err(ToString::to_string).copied()
    };
    run("revoke alice").unwrap();
    assert!(state("alice.pem").unwrap_err().contains("was revoked at"));
    assert_eq!(state("bob.pem"), Ok(()));
    run("renew alice").unwrap();
    assert_eq!(state("alice.pem"), Ok(()));
    run(&format!("revoke --serial={}", certificates(dir.path())["bob.pem"].serial.to_uppercase()))
        .unwrap();
    assert!(state("bob.pem").unwrap_err().contains("was revoked at"));
    assert!(run("revoke").unwrap_err().contains("required"));
    assert!(run("revoke --serial=alice").unwrap_err().contains("hexadecimal"));
    assert!(run("revoke ca").unwrap_err().contains("--roll"));
}

#[test]
fn contradictory_arguments_are_refused() {
    let dir = tempfile::tempdir().unwrap();
    let run = |line| beam_cert(dir.path(), line).unwrap_err();
    assert!(run("ca --topology=nowhere.toml").contains("set --cluster or --topology"));
    beam_cert(dir.path(), "ca --cluster=other").unwrap();
    assert_eq!(
        run("node T="),
        "topology.toml is the topology of cluster beam, but the certificate authority is that \
         of cluster other"
    );
    std::fs::remove_dir_all(dir.path().join("certs")).unwrap();
    beam_cert(dir.path(), "ca T=").unwrap();
    assert!(run("node mars T=").starts_with("topology.toml has no node mars: add it there"));
    assert!(run("client ca").contains("choose another one"));
    assert!(run("client Alice").contains("invalid name \"Alice\""));
    assert!(run("client alice --role=god").contains("expected reader, writer or admin"));
    assert!(run("client alice --days=0").contains("0 is not in 1..=36500"));
    assert!(run("client alice --days=36500").contains("its certificate authority expires at"));
    assert!(run("client alice --lifetime=1s").contains("from 10s"));
    assert!(run("client alice --database=a/b").contains("invalid database name"));
    assert!(run("client alice --database=a --all-databases").contains("cannot be used with"));
    let many: String = (0..20).map(|number| format!(" --database={number:0128}")).collect();
    assert!(
        beam_cert(dir.path(), &format!("client alice{many}"))
            .unwrap_err()
            .contains("name fewer databases")
    );
    assert!(run("request log-va --database=shop T=").contains("only a client has databases"));
    assert!(run("request mars T=").contains("set --role for a client"));
    assert!(run("request log-va --role=admin T=").contains("omit --role"));
    assert!(
        run("request log-va --trust-domain=spiffe://Example.org T=")
            .contains("such as example.org")
    );
    assert!(run("node a b --datacenter=va --roles=log").contains("name exactly one"));
}
