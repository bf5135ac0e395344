// Single sign-on against a real provider, from programs and from the page. It starts `beam serve` at $BEAM_ORIGIN.

import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { createHmac, createPrivateKey, createPublicKey, sign } from "node:crypto";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { after, test } from "node:test";
import { Chromium } from "../browser/chromium.mjs";
import { Tab, until } from "../browser/tab.mjs";
import { IdentityProvider, newKeys } from "./provider.mjs";

const { BEAM, BEAM_ORIGIN } = process.env;
const OFFLINE = "urn:offline";

const beam = (line) => execFileSync(BEAM, line.split(" "), { encoding: "utf8", stdio: "pipe" });
const provider = await IdentityProvider.start(`${BEAM_ORIGIN}/`);
const [offlineKey] = newKeys("offline");
const publicKey = (key) => createPublicKey({ key, format: "jwk" });
writeFileSync("keys.json", JSON.stringify({ keys: [publicKey(offlineKey).export({ format: "jwk" })] }));

const ofProvider = `--issuer ${provider.issuer} --audience beam`;
beam(`token create editors --role writer --database default --database shop ${ofProvider} --claim /groups=editors`);
beam(`token create staff --read urn:catalog ${ofProvider} --claim /groups=staff`);
beam(`token create offline --issuer ${OFFLINE} --audience beam --all-accounts --jwks keys.json`);
beam("token create public --anonymous --read urn:catalog");

let server = await serve();
after(() => {
  server.kill("SIGKILL");
  provider.stop();
});

async function restart(client) {
  server.kill();
  await once(server, "exit");
  server = await serve(client);
}

async function serve(client = "page") {
  const login = `--login-client ${client} --login-parameter resource=urn:beam:ES256`;
  const line = `serve --listen ${new URL(BEAM_ORIGIN).host} --tokens tokens.json ${login} --audit audit.jsonl`;
  const started = spawn(BEAM, line.split(" "), { stdio: ["ignore", "ignore", "inherit"] });
  await until("the database", async () => (await fetch(`${BEAM_ORIGIN}/sparql?query=ASK{}`).catch(() => ({}))).ok);
  return started;
}

async function send(jwt, form, headers = {}) {
  const request = { method: "POST", headers: { Authorization: `Bearer ${jwt}`, ...headers } };
  const response = await fetch(`${BEAM_ORIGIN}/sparql`, { ...request, body: new URLSearchParams(form) });
  return { status: response.status, headers: response.headers, text: await response.text() };
}

const ask = (jwt, pattern = "") => send(jwt, { query: `ASK { ${pattern} }` });
const insert = (jwt, fact, headers) => send(jwt, { update: `INSERT DATA { ${fact} }` }, headers);
const audited = () => readFileSync("audit.jsonl", "utf8").split("\n").slice(0, -1).map(JSON.parse);

/** A JWT that the provider would not issue. */
function forge(changes, { key = provider.keys[0], alg = "RS256", signature } = {}) {
  const claims = { iss: provider.issuer, aud: "beam", sub: "x", groups: ["editors"], exp: Date.now() / 1000 + 600 };
  const encode = (part) => Buffer.from(JSON.stringify(part)).toString("base64url");
  const signed = `${encode({ alg, kid: key.kid })}.${encode({ ...claims, ...changes })}`;
  const bytes = signature?.(signed) ?? sign("sha256", Buffer.from(signed), createPrivateKey({ key, format: "jwk" }));
  return `${signed}.${bytes.toString("base64url")}`;
}

test("a JWT has the rights of the first token that matches it", async () => {
  for (const algorithm of ["RS256", "PS256", "ES256", "EdDSA"]) {
    const { status, text } = await insert(await provider.token("etl", "beam", algorithm), `<urn:s> <urn:p> "${algorithm}"`);
    assert.equal(status, 204, `${algorithm}: ${text}`);
  }
  const [editor, reader] = [await provider.token("etl"), await provider.token("report")];
  assert.match((await ask(editor, "<urn:s> ?p ?o")).text, /true/);
  assert.match((await ask(reader, "<urn:s> ?p ?o")).text, /false/);
  assert.equal((await insert(reader, "<urn:s> <urn:p> 1")).status, 403);
  assert.equal((await ask("", "")).status, 401);
  beam("database create other");
  assert.equal((await fetch(`${BEAM_ORIGIN}/db/other`, { headers: { Authorization: `Bearer ${editor}` } })).status, 404);
  assert.equal((await send("", { query: "ASK {}" }, { Authorization: `Basic ${btoa(`any:${reader}`)}` })).status, 200);
  assert.equal((await ask(forge({ iss: OFFLINE }, { key: offlineKey }))).status, 200);

  assert.match(beam("history"), /etl-[0-9a-f]{16} via admin/);
  const line = await until("the refusal", () => audited().find(({ status }) => status === 403));
  assert.deepEqual([line.token, line.issuer, line.subject], ["staff", provider.issuer, "report"]);
});

test("the users of one token have their own idempotency keys", async () => {
  const isReplayed = async (client) => {
    const { status, headers } = await insert(await provider.token(client), "<urn:k> <urn:p> 1", { "Idempotency-Key": "k" });
    assert.equal(status, 204);
    return headers.has("Idempotent-Replayed");
  };
  assert.deepEqual([await isReplayed("etl"), await isReplayed("etl2"), await isReplayed("etl")], [false, false, true]);
});

test("expired, unsigned and foreign tokens get 401", async () => {
  const now = Date.now() / 1000;
  const pem = publicKey(provider.keys[0]).export({ type: "spki", format: "pem" });
  const [header, , signature] = (await provider.token("report")).split(".");
  const table = [
    [forge({ exp: now - 120 }), /expired/],
    [forge({ exp: undefined }), /no expiry/],
    [forge({ nbf: now + 600 }), /not valid yet/],
    [forge({ events: {} }), /no access token/],
    [forge({ cnf: { jkt: "x" } }), /bound to a key/],
    [forge({ sub: undefined }), /no subject/],
    [forge({}, { alg: "none", signature: () => Buffer.alloc(0) }), /not signed/],
    [forge({}, { alg: "HS256", signature: (signed) => createHmac("sha256", pem).update(signed).digest() }), /not signed/],
    [forge({}, { key: { ...offlineKey, kid: provider.keys[0].kid } }), /not signed by a key/],
    [forge({ iss: OFFLINE }), /not signed by a key/],
    [`${header}.${forge({}).split(".")[1]}.${signature}`, /not signed by a key/],
    [forge({ iss: `${provider.issuer}/` }), /not listed/],
    [await provider.token("etl", "other"), /another audience/],
    [forge({ groups: ["guests"] }), /no rights/],
  ];
  assert.equal((await ask(forge({}))).status, 200);
  for (const [jwt, reason] of table) {
    const { status, headers, text } = await ask(jwt);
    assert.equal(status, 401, text);
    assert.match(text, reason);
    assert.match(headers.get("WWW-Authenticate"), /Bearer/);
  }
});

test("a visitor reads on the page, signs in, and writes", async () => {
  beam("database create shop");
  await insert(await provider.token("etl"), "GRAPH <urn:catalog> { <urn:book> <urn:title> 'Public' }");
  const browser = new Chromium();
  try {
    const tab = await Tab.open(browser);
    const run = async (text) => {
      await tab.fill("#source", text);
      await tab.press("Ctrl+Enter");
    };
    await tab.load(`${BEAM_ORIGIN}/?code=planted&state=planted`);
    await tab.sees("#token-refused", /has not begun/);
    await tab.load(`${BEAM_ORIGIN}/#/data`);
    await tab.sees("#data", /catalog/);
    await tab.misses("nav a[href='#/history']");
    await tab.click("nav a[href='#/query']");
    await run("SELECT * { GRAPH ?g { ?s ?p ?o } }");
    await tab.sees("#result td", /Public/);

    await tab.click("#begin-sign-in");
    await Promise.all([tab.next("Page.loadEventFired"), tab.click("#use-provider")]);
    await tab.fill("input[name=name]", "ada");
    await Promise.all([tab.next("Page.loadEventFired"), tab.press("Enter")]);
    await tab.sees("#about", /^ada@example.org \(writer\)$/);
    assert.match(await tab.evaluate(() => location.href), /^[^?]*#\/query/);
    await run("INSERT DATA { <urn:ada> <urn:wrote> true }");
    await until("the write", () => audited().some((line) => line.name === "ada@example.org" && line.operation === "update" && line.version));
    assert.deepEqual(tab.errors.filter((error) => !error.includes("favicon")), []);

    // A link to a database that is not public asks for a sign-in, and is kept through it.
    const linked = await Tab.open(browser);
    await linked.load(`${BEAM_ORIGIN}/?database=shop#/query`);
    await linked.click("#use-provider");
    await until("the page of `shop`", () => linked.evaluate(() => document.title).catch(() => ""), (title) => /^Query · shop/.test(title));
  } finally {
    await browser.close();
  }
});

test("with a client secret, the gateway gets and renews the tokens of the page, and no others", async () => {
  writeFileSync("client.secret", "\ufeffa secret&more\r\n");
  await restart("confidential --login-secret client.secret");
  const relay = (form) => fetch(`${BEAM_ORIGIN}/api/login/token`, { method: "POST", body: new URLSearchParams(form) });
  assert.doesNotMatch(await (await fetch(`${BEAM_ORIGIN}/api/login`)).text(), /a secret/);
  assert.match(await (await relay({ grant_type: "client_credentials" })).text(), /must be authorization_code or refresh_token/);
  const code = { grant_type: "authorization_code", code: "leaked", redirect_uri: `${BEAM_ORIGIN}/` };
  assert.match(await (await relay(code)).text(), /lacks `code_verifier`/);
  assert.match(await (await relay({ ...code, code_verifier: "v", redirect_uri: "https://other.test/" })).text(), /that of the page/);
  assert.equal((await (await relay({ grant_type: "refresh_token", refresh_token: "guessed" })).json()).error, "invalid_grant");

  const browser = new Chromium();
  try {
    const tab = await Tab.open(browser);
    await tab.load(`${BEAM_ORIGIN}/#/query`);
    await tab.click("#begin-sign-in");
    await Promise.all([tab.next("Page.loadEventFired"), tab.click("#use-provider")]);
    await tab.fill("input[name=name]", "ada");
    await Promise.all([tab.next("Page.loadEventFired"), tab.press("Enter")]);
    await tab.sees("#about", /\(writer\)$/);

    const expired = forge({ exp: Date.now() / 1000 - 120 });
    await tab.evaluate((jwt) => globalThis.sessionStorage.setItem("beam.token", JSON.stringify(jwt)), expired);
    await tab.fill("#source", "SELECT ?o { <urn:ada> <urn:wrote> ?o }");
    await tab.press("Ctrl+Enter");
    await tab.sees("#result td", /true/);
  } finally {
    await browser.close();
  }
  await restart();
});

test("new keys work at once, and unknown ones do not flood the provider", async () => {
  const old = await provider.token("etl");
  provider.useKeys(newKeys("second"));
  const before = provider.fetches;
  assert.equal((await ask(await provider.token("etl"))).status, 200);
  await until("the refusal of a withdrawn key", async () => (await ask(old)).status === 401);
  for (let n = 0; n < 20; n++) assert.equal((await ask(forge({}, { key: { ...offlineKey, kid: `${n}` } }))).status, 401);
  assert.ok(provider.fetches - before <= 3, `${provider.fetches - before} fetches`);
});

test("JWTs work while the provider is down, also after a restart, until their token is revoked", async () => {
  const jwt = await provider.token("etl");
  provider.stop();
  assert.equal((await insert(jwt, "<urn:s> <urn:p> 'down'")).status, 204);
  await restart();
  assert.equal((await insert(jwt, "<urn:s> <urn:p> 'restarted'")).status, 204);
  assert.equal((await fetch(`${BEAM_ORIGIN}/health`)).status, 200);

  beam("token revoke editors");
  await until("the rights of the next token", async () => (await insert(jwt, "<urn:s> <urn:p> 2")).status === 403);
});
