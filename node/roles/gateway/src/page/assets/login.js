// Signing in at an identity provider, by authorization code with PKCE (RFC 7636).
//
// The page leaves for the provider, which sends the browser back with a code. That code is only of use with a secret that this tab
// has kept meanwhile. If the provider also sends a refresh token, the tab keeps that, and renews its JWT with it.

import { stored } from "./storage.js";

/**
 * @typedef {object} Provider The document `api/login`.
 * @property {string} issuer
 * @property {string} audience
 * @property {string} client
 * @property {Record<string, string>} parameters
 * @property {string} authorization_endpoint
 * @property {string} token_endpoint
 * @property {"access_token" | "id_token"} jwt Which of the provider's tokens the gateway takes.
 */

const begun = stored("sessionStorage", "login", /** @type {{provider?: Provider, state?: string, verifier?: string, route?: string}} */ ({}));

const renewal = stored("sessionStorage", "renewal", /** @type {{provider?: Provider, refreshToken?: string, due?: number}} */ ({}));

/** A request waits so long for a renewal, and a renewal that has failed is repeated after so long. */
const RENEW_WITHIN_MS = 10_000;

const ownAddress = () => location.origin + location.pathname;

/** @returns {Promise<Provider | null>} Null if the gateway names none, or does not respond. */
export function findProvider() {
  return fetch("api/login", { cache: "no-store" })
    .then((response) => (response.ok ? response.json() : null))
    .catch(() => null);
}

/** @param {Provider} provider */
export async function leaveFor(provider) {
  if (!isSecureContext) throw new Error("Open this page with https:// to sign in at the provider.");
  const [state, verifier] = [randomText(), randomText()];
  const challenge = await crypto.subtle.digest("SHA-256", new TextEncoder().encode(verifier));
  begun.set({ provider, state, verifier, route: location.search + location.hash });

  const address = new URL(provider.authorization_endpoint);
  const parameters = {
    ...provider.parameters,
    response_type: "code",
    client_id: provider.client,
    redirect_uri: ownAddress(),
    state,
    code_challenge: base64Url(new Uint8Array(challenge)),
    code_challenge_method: "S256",
  };
  for (const [name, value] of Object.entries(parameters)) address.searchParams.set(name, value);
  location.assign(address);
}

/** @returns {Promise<string | null>} The JWT, if the browser has just come back from the provider. */
export async function finishLogin() {
  const answer = new URLSearchParams(location.search);
  if (!answer.has("state")) return null;
  const { provider, state, verifier, route = "" } = begun.get();
  begun.set({});
  history.replaceState(null, "", location.pathname + route);

  const isExpected = answer.get("state") === state && (answer.get("iss") ?? provider.issuer) === provider.issuer;
  if (!isExpected) throw new Error("This tab has not begun that sign-in. Try again.");
  if (answer.has("error")) throw refusal(Object.fromEntries(answer));

  const grant = { grant_type: "authorization_code", code: answer.get("code"), code_verifier: verifier, redirect_uri: ownAddress() };
  return take(provider, await askFor(provider, grant));
}

/** Whether the JWT can be renewed, and half of its life has passed. A request that outlasts its JWT would be ended. */
export const isRenewalDue = () => Date.now() >= (renewal.get().due ?? Infinity);

export const forgetRenewal = () => renewal.set({});

/** @returns {Promise<string | null>} A new JWT. Without one, the user signs in again when the gateway refuses the old. */
export async function renew() {
  const { provider, refreshToken } = renewal.get();
  if (!refreshToken) return null;
  try {
    const grant = { grant_type: "refresh_token", refresh_token: refreshToken };
    const tokens = await askFor(provider, grant, AbortSignal.timeout(RENEW_WITHIN_MS));
    // Some providers replace the refresh token each time, and others never.
    return take(provider, { refresh_token: refreshToken, ...tokens });
  } catch (error) {
    console.warn(`The sign-in was not renewed. ${error.message}`);
    const hasEnded = error.cause === "invalid_grant";
    renewal.set(hasEnded ? {} : { provider, refreshToken, due: Date.now() + RENEW_WITHIN_MS });
    return null;
  }
}

async function askFor(provider, grant, signal = null) {
  const body = new URLSearchParams({ ...grant, client_id: provider.client });
  const response = await fetch(provider.token_endpoint, { method: "POST", body, signal }).catch(() => {
    throw new Error(`The provider does not respond, or does not allow requests from ${location.origin}.`);
  });
  return response.json().catch(() => ({}));
}

/** Returns the JWT among the provider's tokens, and keeps what renews it. */
function take(provider, tokens) {
  const jwt = tokens[provider.jwt];
  if (!jwt) throw refusal(tokens);
  if (jwt.split(".").length !== 3) {
    throw new Error(`The provider's access token is no JWT. It must issue JWTs for the audience ${provider.audience}.`);
  }
  const refreshToken = tokens.refresh_token;
  renewal.set(refreshToken ? { provider, refreshToken, due: Date.now() + lifetimeMs(jwt) / 2 } : {});
  return jwt;
}

/** By the clock of the provider alone, because that of the browser may be wrong. */
function lifetimeMs(jwt) {
  const { exp, iat = Date.now() / 1000 } = JSON.parse(atob(jwt.split(".")[1].replaceAll("-", "+").replaceAll("_", "/")));
  return (exp - iat) * 1000;
}

/** `detail` is that of a gateway which passes requests on. */
function refusal({ error, error_description: description, detail = "it has sent no token" }) {
  return new Error(`The provider has refused the sign-in: ${description ?? error ?? detail}`, { cause: error });
}

function randomText() {
  return base64Url(crypto.getRandomValues(new Uint8Array(32)));
}

function base64Url(bytes) {
  return btoa(String.fromCharCode(...bytes))
    .replaceAll("+", "-")
    .replaceAll("/", "_")
    .replaceAll("=", "");
}
