//! `/mcp` and other servers. The scripts `mcp` and `mcp-tools` have the protocol and the tools, and
//! `external.rs` runs the official SDK.

use super::federation::allowing;
use super::other_store::OtherStore;
use crate::processes::{Expect, Home, becomes};
use serde_json::json;

#[test]
fn a_tool_reaches_no_other_server_even_if_its_token_may() {
    let other = OtherStore::with("<urn:a> <urn:b> 1 .");
    let (home, _cluster) = allowing(&[&other.url], "");
    let root = home.token("root --role admin --federate");
    let beam = home.gateway("--tokens tokens.json --mcp-writes");

    for (tool, text) in [
        ("query", format!("ASK {{ SERVICE SILENT <{}/sparql> {{}} }}", other.url)),
        ("update", format!("LOAD <{}/data>", other.url)),
    ] {
        let call = json!({
            "jsonrpc": "2.0",
            "id": "a",
            "method": "tools/call",
            "params": { "name": tool, "arguments": { tool: text } },
        });
        let request = beam.post("/mcp", "application/json", call.to_string());
        let result = request.bearer_auth(&root).expect(200).json()["result"].take();
        assert_eq!(result["isError"], true, "{result}");
        assert!(result["content"][0]["text"].as_str().unwrap().contains("off for MCP"), "{result}");
    }
    assert!(other.take_requests().is_empty());
}

#[test]
fn a_client_without_a_token_is_told_the_identity_provider() {
    let home = Home::small();
    home.token("root --role admin");
    let beam = home.serve("--tokens tokens.json");
    let provider = OtherStore::with("");
    home.token(&format!("staff --issuer {} --audience beam --all-accounts", provider.url));
    let metadata = "/.well-known/oauth-protected-resource";
    becomes(200, || beam.get(metadata).reply().status);

    let url = &beam.url;
    for path in ["/mcp", "/db/none/mcp"] {
        let refused = beam.post(path, "application/json", "{}").refused(401, "token");
        let expected = format!(r#"Bearer realm="beam", resource_metadata="{url}{metadata}{path}""#);
        assert_eq!(refused.header("www-authenticate"), expected);

        let document = beam.get(&format!("{metadata}{path}")).expect(200).json();
        assert_eq!(document["resource"], format!("{url}{path}"));
        assert_eq!(document["authorization_servers"], json!([provider.url]));
    }
}
