// A question in a dialog.

import { fill, html } from "./dom.js";
import { refusalView } from "./report.js";

export const REVERT = "You can revert this on the History page, for as long as the database keeps that history.";

/**
 * Resolves to the value of the button that was pressed, or to "" after Escape or an abort.
 * @param {string} title
 * @param {any[]} content has buttons with values; the one with `autofocus` is what Enter chooses
 * @param {AbortSignal} [signal]
 * @returns {Promise<string>}
 */
export function ask(title, content, signal) {
  const form = html("form", { method: "dialog" }, html("h2", {}, title), content);
  const dialog = html("dialog", { class: "card question", "aria-label": title }, form);
  signal?.addEventListener("abort", () => dialog.close(""));
  document.body.append(dialog);
  dialog.showModal();
  return new Promise((resolve) => {
    dialog.addEventListener("close", () => {
      dialog.remove();
      resolve(dialog.returnValue);
    });
  });
}

/**
 * A form that stays open until its action has succeeded, and shows why it has not. Resolves to what the action returns, or to null.
 * @template T
 * @param {string} title
 * @param {any[]} content
 * @param {Record<string, string>} verbs the text of the button for each choice; Enter takes the first
 * @param {(choice: string) => Promise<T>} act
 * @param {{tone?: "primary" | "danger", onCancel?: () => void}} options `onCancel` ends an action that is safe to end
 * @returns {Promise<T | null>}
 */
export async function askUntilDone(title, content, verbs, act, { tone = "primary", onCancel } = {}) {
  const problem = html("div");
  const cancel = { type: "button", class: "cancel", onclick: () => closing.abort(), autofocus: tone === "danger" };
  const buttonOf = ([value, text], i) => html("button", { value, class: i === 0 && tone }, text);
  const buttons = html("div", { class: "buttons reversed" }, Object.entries(verbs).map(buttonOf), html("button", cancel, "Cancel"));
  const closing = new AbortController();
  const closed = ask(title, [content, problem, buttons], closing.signal);

  /** @type {Promise<T | null> | null} */
  let acting = null;
  const form = buttons.closest("form");
  const attempt = async (choice) => {
    fill(problem, html("progress", { "aria-label": "Working" }));
    try {
      // An action that throws at once must fail only after `acting` is set.
      const outcome = await Promise.resolve(choice).then(act);
      closing.abort();
      return outcome;
    } catch (error) {
      fill(problem, refusalView(error));
      // The user must learn of a failure, even after Escape.
      if (!form.isConnected && !onCancel) ask(title, [problem, html("div", { class: "buttons" }, html("button", {}, "Close"))]);
      return (acting = null);
    }
  };
  form.addEventListener("submit", (event) => {
    event.preventDefault();
    acting ??= attempt(event.submitter.value);
  });
  await closed;
  onCancel?.();
  return acting;
}

/**
 * Says what a destructive action does and how to undo it, and does it if the user agrees. Resolves to whether it was done.
 * @type {(words: {title: string, effect: any, undo?: any, verb: string}, act: () => Promise<unknown>) => Promise<boolean>}
 */
export async function confirmLoss({ title, effect, undo = REVERT, verb }, act) {
  const content = [html("p", {}, effect), html("p", { class: "muted" }, undo)];
  const done = async () => {
    await act();
    return true;
  };
  return Boolean(await askUntilDone(title, content, { yes: verb }, done, { tone: "danger" }));
}

/** @type {(name: string, control: HTMLElement, help?: any) => HTMLElement} A control of a form, below its name. */
export function field(name, control, help = undefined) {
  return html("label", { class: "field" }, html("span", {}, name), control, help && html("small", {}, help));
}
