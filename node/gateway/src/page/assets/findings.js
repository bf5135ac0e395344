// What is degraded or unavailable, and the commands that mend it.

import { copy } from "./clipboard.js";
import { html } from "./dom.js";

/**
 * The worst first, and those with a remedy before those without: on a wall, the list is not scrolled.
 * @type {(findings: import("./cluster.js").Finding[], health: string) => HTMLElement[]}
 */
export function findingsView(findings, health) {
  if (findings.length === 0) {
    return [html("p", { class: "empty" }, health === "healthy" ? "Nothing is degraded." : "Waiting for the status…")];
  }
  const rank = ({ severity, remedy }) => (severity === "unavailable" ? 0 : 2) + (remedy ? 0 : 1);
  return [...findings].sort((a, b) => rank(a) - rank(b)).map(findingView);
}

function findingView({ severity, message, remedy }) {
  const cause = html("p", {}, html("strong", {}, severity.toUpperCase()), " ", message);
  return html("article", { class: "finding", "data-state": severity }, cause, remedy && remedyView(remedy));
}

/** The commands follow the line that ends in them, which then need not spell them out. */
function remedyView({ message, commands }) {
  const advice = (text) => (text.trim() ? html("p", { class: "muted" }, text.trim()) : null);
  const [before, ...after] = `${message}\n`.split(`: ${commands.join("; ")}\n`);
  return [advice(before), commands.map(commandView), after.map(advice)];
}

function commandView(command) {
  const button = { class: "small end", "aria-label": `Copy ${command}`, onclick: () => copy(command, "Command") };
  return html("div", { class: "command" }, html("code", {}, command), html("button", button, "Copy"));
}
