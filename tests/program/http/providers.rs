//! The recipes of docs/deploy/sign-on.md, with JWTs that are shaped like those of each provider.
//! The keys come from a file.

use crate::inputs::read_source;
use crate::processes::{Expect, Home, Server, becomes, error_of, succeeds};
use aws_lc_rs::signature::{Ed25519KeyPair, KeyPair};
use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use serde_json::{Value, json};

/// What a provider issues for an editor, and the changes for which that is refused, each with a
/// part of the message.
struct Provider {
    heading: &'static str,
    editor: Value,
    refused: Vec<(Value, &'static str)>,
}

fn providers() -> [Provider; 5] {
    let keycloak = Provider {
        heading: "Keycloak",
        editor: json!({
            "iss": "https://id.example.org/realms/company",
            "aud": ["beam", "account"],
            "azp": "beam-page",
            "typ": "Bearer",
            "realm_access": { "roles": ["offline_access", "editor"] },
            "scope": "openid beam email",
            "email_verified": false,
        }),
        refused: vec![
            (json!({ "aud": null, "azp": "$(id)" }), "--audience CLIENT_ID --audience-claim azp"),
            (json!({ "aud": "account" }), r#"/aud has "account", and "beam" is expected"#),
            (
                json!({ "aud": null }),
                r#"`beam token create --audience "beam-page" --audience-claim azp`"#,
            ),
            (
                json!({ "realm_access": { "roles": ["a"] } }),
                r#"/realm_access/roles has ["a"], and "editor" is expected"#,
            ),
        ],
    };
    let entra = Provider {
        heading: "Entra ID",
        editor: json!({
            "iss": "https://login.microsoftonline.com/TENANT_ID/v2.0",
            "aud": "API_CLIENT_ID",
            "azp": "PAGE_CLIENT_ID",
            "roles": ["Editor"],
            "scp": "use",
            "ver": "2.0",
            "_claim_names": { "groups": "src1" },
        }),
        refused: vec![
            (
                json!({ "iss": "https://sts.windows.net/TENANT_ID/" }),
                r#"/iss has "https://sts.windows.net/TENANT_ID/", and"#,
            ),
            (
                json!({ "aud": "api://API_CLIENT_ID" }),
                r#"/aud has "api://API_CLIENT_ID", and "API_CLIENT_ID" is expected"#,
            ),
            (json!({ "roles": null }), r#"/roles has nothing, and "Editor" is expected"#),
        ],
    };
    let auth0 = Provider {
        heading: "Auth0",
        editor: json!({
            "iss": "https://company.eu.auth0.com/",
            "sub": "auth0|1",
            "azp": "PAGE_CLIENT_ID",
            "permissions": ["write"],
            "aud": ["https://beam.example.org/mcp", "https://company.eu.auth0.com/userinfo"],
            "scope": "openid offline_access",
        }),
        refused: vec![(
            json!({ "permissions": [] }),
            r#"/permissions has [], and "write" is expected"#,
        )],
    };
    let google = Provider {
        heading: "Google",
        editor: json!({
            "iss": "https://accounts.google.com",
            "aud": "PAGE_CLIENT_ID",
            "azp": "PAGE_CLIENT_ID",
            "hd": "example.org",
            "email": "editor@example.org",
            "email_verified": true,
        }),
        refused: vec![(json!({ "hd": null }), r#"/hd has nothing, and "example.org" is expected"#)],
    };
    let cognito = Provider {
        heading: "Cognito",
        editor: json!({
            "iss": "https://cognito-idp.eu-west-1.amazonaws.com/POOL_ID",
            "client_id": "PAGE_CLIENT_ID",
            "token_use": "access",
            "cognito:groups": ["editors"],
            "username": "editor",
            "scope": "openid",
        }),
        refused: vec![
            (
                json!({ "client_id": "other" }),
                r#"/client_id has "other", and "PAGE_CLIENT_ID" is expected"#,
            ),
            (
                json!({ "client_id": null, "aud": "PAGE_CLIENT_ID", "token_use": "id" }),
                "/client_id has nothing",
            ),
        ],
    };
    [keycloak, entra, auth0, google, cognito]
}

fn key() -> Ed25519KeyPair {
    Ed25519KeyPair::from_seed_unchecked(&[7; 32]).unwrap()
}

fn home_with_keys() -> Home {
    let home = Home::small();
    let public = json!({
        "kty": "OKP",
        "crv": "Ed25519",
        "x": BASE64_URL_SAFE_NO_PAD.encode(key().public_key()),
    });
    home.write("keys.json", json!({ "keys": [public] }).to_string());
    home
}

/// A JWT with these claims, of which later ones replace earlier ones. Null removes a claim.
fn jwt(claims: &[&Value]) -> String {
    let mut all = json!({ "sub": "1", "exp": u32::MAX }).as_object().unwrap().clone();
    all.extend(claims.iter().flat_map(|claims| claims.as_object().unwrap().clone()));
    all.retain(|_, value| !value.is_null());
    let signed = [json!({ "alg": "EdDSA" }), all.into()]
        .map(|part| BASE64_URL_SAFE_NO_PAD.encode(part.to_string()))
        .join(".");
    format!("{signed}.{}", BASE64_URL_SAFE_NO_PAD.encode(key().sign(signed.as_bytes())))
}

fn gateway(home: &Home) -> Server {
    let (token, beam) = (home.token("reader"), home.gateway("--tokens tokens.json"));
    becomes(200, || beam.query("ASK {}").bearer_auth(&token).reply().status);
    beam
}

/// The refusal of a write, or an empty text.
fn refusal(beam: &Server, token: &str) -> String {
    let reply = beam.update("INSERT DATA { <urn:s> <urn:p> 1 }").bearer_auth(token).reply();
    if reply.status == 204 {
        String::new()
    } else {
        format!("{} {}", reply.status, reply.json()["detail"].as_str().unwrap())
    }
}

/// The arguments of a command in the recipe below a heading.
fn arguments(heading: &str, command: &str) -> String {
    let manual = read_source("docs/deploy/sign-on.md").replace("\\\n", "");
    let (_, recipe) = manual.split_once(&format!("\n## {heading}\n")).unwrap();
    let line = recipe.lines().find_map(|line| line.strip_prefix(command)).unwrap();
    Vec::from_iter(line.split_whitespace()).join(" ")
}

#[test]
fn each_recipe_admits_an_editor_and_says_what_other_tokens_lack() {
    let home = home_with_keys();
    let _cluster = home.dev();
    for (number, Provider { heading, .. }) in providers().iter().enumerate() {
        home.token(&format!(
            "editors-{number} {} --jwks keys.json",
            arguments(heading, "beam token create editors")
        ));
    }
    let beam = gateway(&home);

    for Provider { heading, editor, refused } in providers() {
        assert_eq!(refusal(&beam, &jwt(&[&editor])), "", "{heading}");
        for (changes, expected) in refused {
            let found = refusal(&beam, &jwt(&[&editor, &changes]));
            assert!(found.starts_with("401") && found.contains(expected), "{heading}: {found}");
        }
    }
    for opaque in ["ya29.a0AfB", "eyJhbGciOiJkaXIifQ..aXY.dGV4dA.dGFn"] {
        assert!(refusal(&beam, opaque).contains("send the ID token"));
    }
}

#[test]
fn each_recipe_tells_mcp_clients_its_scopes() {
    let home = home_with_keys();
    let _cluster = home.dev();
    home.write("client.secret", "secret\n");
    let provider = super::other_store::OtherStore::with("");
    home.token(&format!("staff --issuer {} --audience beam --all-accounts", provider.url));

    let expected =
        ["beam", "https://beam.example.org/mcp/use offline_access", "offline_access", "", "openid"];
    for (Provider { heading, .. }, scopes) in providers().iter().zip(expected) {
        let beam = home.gateway(&arguments(heading, "beam http"));
        let refused = beam.post("/mcp", "application/json", "{}").expect(401);
        let named = refused
            .header("www-authenticate")
            .split_once(" scope=")
            .map(|(_, named)| named.trim_matches('"'));
        assert_eq!(named.unwrap_or_default(), scopes, "{heading}");

        let metadata = beam.get("/.well-known/oauth-protected-resource/mcp").expect(200).json();
        let listed: Option<Vec<String>> =
            serde_json::from_value(metadata["scopes_supported"].clone()).unwrap();
        assert_eq!(listed.unwrap_or_default().join(" "), scopes, "{heading}");
    }
}

#[test]
fn a_claim_that_is_unverified_or_left_out_gives_no_rights_in_silence() {
    let home = home_with_keys();
    let _cluster = home.dev();
    let issuer = "--issuer urn:issuer --audience beam --jwks keys.json";
    home.token(&format!("owner --role writer {issuer} --claim /email=owner@example.org"));
    home.token(&format!(
        "editors --role writer {issuer} --claim /groups=editors --claim /tid=ours"
    ));
    home.token(&format!("staff {issuer} --claim /tid=ours"));
    let beam = gateway(&home);

    let overage = json!({ "groups": "src1" });
    let table = [
        (
            json!({
                "email": "owner@example.org",
                "email_verified": true,
                "_claim_names": overage,
            }),
            "",
        ),
        (json!({ "email": "owner@example.org", "email_verified": false }), "until it is verified"),
        (
            json!({ "email": "owner@example.org", "email_verified": "false" }),
            "until it is verified",
        ),
        (json!({ "email": "owner@example.org" }), "until it is verified"),
        (json!({ "tid": "ours", "groups": ["editors"] }), ""),
        (json!({ "tid": "ours", "groups": ["others"] }), "403"),
        (json!({ "tid": "ours", "_claim_names": overage }), "more than 200 groups"),
        (json!({ "tid": "ours", "hasgroups": true }), "more than 200 groups"),
        (
            json!({ "tid": "theirs", "_claim_names": overage }),
            r#"/tid has "theirs", and "ours" is expected"#,
        ),
    ];
    for (claims, expected) in table {
        let found =
            refusal(&beam, &jwt(&[&json!({ "iss": "urn:issuer", "aud": "beam" }), &claims]));
        assert!(
            found.contains(expected) && found.is_empty() == expected.is_empty(),
            "{claims}: {found}"
        );
    }

    let trusting = home.gateway("--tokens tokens.json --trust-contacts");
    let owner = json!({ "iss": "urn:issuer", "aud": "beam", "email": "owner@example.org" });
    becomes(String::new(), || refusal(&trusting, &jwt(&[&owner])));
    let denied = refusal(&trusting, &jwt(&[&owner, &json!({ "email_verified": false })]));
    assert!(denied.contains("until it is verified"), "{denied}");
}

#[test]
fn an_audience_that_all_clients_have_needs_the_name_of_one() {
    let home = home_with_keys();
    let create = "token create staff --issuer urn:issuer --audience account --jwks keys.json \
                  --claim /groups=staff";
    assert!(error_of(&home.run(create)).contains("--claim /azp=ID"));
    succeeds(&home.run(&format!("{create} --claim /azp=beam-page")));
}
