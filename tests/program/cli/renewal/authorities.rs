//! A cluster whose certificates come from `openssl`.

use super::home_with;
use crate::processes::{Home, fails, succeeds, text};
use beam_testbed::skip;
use beam_wire::Role;
use std::process::Command;

/// A root with P-384 and an intermediate with RSA, both for 90 days as those of cert-manager, and
/// functions that use them.
const AUTHORITY: &str = r#"
at() { date -u -d "$1 days" +%Y%m%d%H%M%SZ; }
sign() { # NAME FIRST_DAY LAST_DAY < REQUEST
    cat >request.csr
    openssl ca -batch -notext -config ca.cnf -in request.csr -startdate "$(at "$2")" -enddate "$(at "$3")" -out leaf.crt
    cat leaf.crt intermediate.crt >"certs/$1.pem"
}
request() { beam cert request --trust-domain example.org "$@"; }
if [ ! -e root.crt ]; then
    mkdir certs
    touch index
    printf '%s\n' '[ca]' default_ca=it '[it]' certificate=intermediate.crt private_key=intermediate.key database=index \
        new_certs_dir=. rand_serial=yes default_md=sha256 policy=names copy_extensions=copy unique_subject=no \
        '[names]' commonName=supplied >ca.cnf
    openssl req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-384 -subj /CN=root -days 90 -keyout root.key -out root.crt
    # Its name must not make it pass for Beam's own authority.
    openssl req -x509 -nodes -newkey rsa:2048 -subj '/CN=beam authority 2' -days 90 -CA root.crt -CAkey root.key \
        -keyout intermediate.key -out intermediate.crt
    cp root.crt certs/ca.pem
fi
"#;

fn run(home: &Home, script: &str) {
    succeeds(&home.shell(&format!("{AUTHORITY}{script}")).output().unwrap());
}

fn status(home: &Home) -> String {
    text(&home.run("status"))
}

#[test]
#[ignore = ".ci/long clients"]
fn certificates_of_another_authority_work_with_each_kind_of_key() {
    if Command::new("openssl").arg("version").output().is_err() {
        return skip("certificates of another authority", "openssl is not installed");
    }
    let home = home_with(&[("one", &Role::ALL)]);
    run(
        &home,
        r#"
        # The node has RSA in PKCS #1, in a Secret as Kubernetes mounts it. A quarter of its lifetime is left.
        openssl genrsa -traditional -out certs/one.key 2048
        request one | sign one -30 10
        mkdir -p certs/one/..1
        mv certs/one.pem certs/one/..1/tls.crt
        mv certs/one.key certs/one/..1/tls.key
        cp root.crt certs/one/..1/ca.crt
        ln -s ..1 certs/one/..data
        for file in tls.crt tls.key ca.crt; do ln -s ..data/$file certs/one/$file; done

        openssl ecparam -genkey -name prime256v1 -out certs/sec1.key
        openssl genpkey -algorithm ec -pkeyopt ec_paramgen_curve:P-384 -out certs/p384.key
        openssl genpkey -algorithm ed25519 -out certs/ed25519.key
        openssl pkey -in certs/one/tls.key -out certs/rsa.key
        for name in admin sec1 p384 ed25519 rsa; do request $name --role admin | sign $name -1 30; done

        mkdir secret
        cp certs/admin.pem secret/tls.crt
        cp certs/admin.key secret/tls.key
        { printf '\377\376'; sed 's/$/\r/' root.crt | iconv -t utf-16le; } >secret/ca.crt

        request bare --role reader | sign bare -1 30
        cp leaf.crt certs/bare.pem
        beam cert request --trust-domain staging.example.org stranger --role admin | sign stranger -1 30
        openssl req -new -key certs/sec1.key -subj /CN=server -addext extendedKeyUsage=serverAuth \
            -addext subjectAltName=URI:spiffe://example.org/beam/beam/client/server/role/reader | sign server -1 30
        cp certs/sec1.key certs/server.key
        for name in short locked; do cp certs/admin.pem certs/$name.pem; done
        openssl genrsa -out certs/short.key 1024
        openssl pkey -in certs/admin.key -aes128 -passout pass:secret -out certs/locked.key
        "#,
    );

    let mut server = home.node("one", "--certs certs");
    home.run_until_success(&["update", "INSERT DATA { <urn:a> <urn:p> 1 }"]);
    let ask = |options: &[&str]| home.run(&[&["query", "ASK { <urn:a> ?p ?o }"], options].concat());
    for client in ["sec1", "p384", "ed25519", "rsa"] {
        assert!(succeeds(&ask(&["--client", client])).contains("true"), "{client}");
    }
    assert!(succeeds(&ask(&["--certs", "secret"])).contains("true"));
    fails(
        &ask(&["--certs", "secret", "--client", "bob"]),
        1,
        &["is the certificate of admin, not of bob"],
    );
    fails(&ask(&["--client", "bare"]), 1, &["Append its intermediate certificates"]);
    fails(&ask(&["--client", "server"]), 1, &["lacks clientAuth"]);
    fails(&ask(&["--client", "short"]), 1, &["short.key is invalid", "RSA with 2048"]);
    fails(&ask(&["--client", "locked"]), 1, &["locked.key is invalid: it is encrypted"]);
    fails(
        &ask(&["--client", "stranger", "--timeout", "2"]),
        5,
        &["its trust domain is example.org"],
    );
    let healthy = status(&home);
    assert!(healthy.contains("HEALTHY"), "{healthy}");

    let shown = home.json("cert show");
    let rows =
        shown["certificates"].as_array().unwrap().iter().filter(|row| row["file"] == "one/tls.crt");
    let rows: Vec<String> =
        rows.map(|row| format!("{} {} {}", row["names"], row["issuer"], row["state"])).collect();
    let leaf =
        r#""spiffe://example.org/beam/beam/dc/va/node/one/role/log.view.api" "outside" "ok""#;
    assert_eq!(rows, [leaf, r#""CN=beam authority 2" "outside" "ok""#]);

    server.stop().unwrap();
    run(&home, "request one | sign one -35 5");
    let _server = home.node("one", "--certs certs");
    home.run_until_success(&["query", "ASK {}"]);
    let degraded = status(&home);
    assert!(degraded.contains("the certificate of one expires in 4 days"), "{degraded}");
}
