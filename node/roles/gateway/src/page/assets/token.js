// The bearer token, and the dialog that asks for it.

import { byId, fill } from "./dom.js";
import { findProvider, finishLogin, forgetRenewal, leaveFor, renew } from "./login.js";
import { stored } from "./storage.js";

export const token = stored("sessionStorage", "token", "");

/** @type {Promise<boolean> | null} */
let asking = null;

/** @type {Promise<boolean> | null} */
let renewing = null;

/** Resolves to whether the token was renewed. Requests share one renewal, because a refresh token may be valid only once. */
export function renewToken() {
  renewing ??= renew().then((jwt) => {
    if (jwt) token.set(jwt);
    renewing = null;
    return jwt !== null;
  });
  return renewing;
}

/** Forgets the token, with the texts that were typed under it, and asks for another. */
export function signOut() {
  sessionStorage.clear();
  const histories = Object.keys(localStorage).filter((key) => key.startsWith("beam.history"));
  for (const key of histories) localStorage.removeItem(key);
  history.replaceState(null, "", `${location.pathname}#/data`);
  location.reload();
}

/** Takes the JWT if the browser has just come back from an identity provider. */
export async function acceptLogin() {
  try {
    token.set((await finishLogin()) ?? token.get());
  } catch (error) {
    await askForToken(error.message);
  }
}

/** For a visitor who reads without a token. */
export async function signIn() {
  if (await askForToken()) location.reload();
}

/**
 * Resolves to whether the user entered a token. Requests that are refused together share one dialog.
 * @param {string | false} [why] what was wrong with the last attempt
 */
export function askForToken(why = false) {
  asking ??= new Promise((resolve) => {
    const dialog = byId("sign-in");
    explain(why);
    offerProvider();
    // Browsers call a page secure if it came over HTTPS, or from this machine.
    byId("unencrypted").hidden = isSecureContext;
    byId("allow-unencrypted").required = !isSecureContext;
    dialog.returnValue = "";
    dialog.onclose = () => {
      const isEntered = dialog.returnValue === "token";
      // A refused token would keep its holder from what is public.
      token.set(isEntered ? byId("token").value.trim() : "");
      forgetRenewal();
      byId("token").value = "";
      asking = null;
      resolve(isEntered);
    };
    dialog.showModal();
  });
  return asking;
}

function explain(why) {
  fill(byId("token-refused"), why).hidden = !why;
}

async function offerProvider() {
  const provider = await findProvider();
  byId("provider").hidden = !provider;
  if (!provider) return;
  const button = fill(byId("use-provider"), `Sign in at ${new URL(provider.issuer).host}`);
  button.onclick = () => leaveFor(provider).catch((error) => explain(error.message));
}
