// What is degraded or unavailable, and the commands that fix it.

import { copy } from "./clipboard.js";
import { html } from "./dom.js";

const SEVERITIES = ["unavailable", "degraded", "notice"];

/**
 * The worst first, and those with a remedy before those without: on a wall, the list is not scrolled.
 * @param {{findings: import("./cluster.js").Finding[], health: string, isSingleNode: boolean}} cluster
 * @param {((datacenter: string) => void) | false} bringBack if this user may
 */
export function findingsView({ findings, health, isSingleNode }, bringBack) {
  if (findings.length === 0) {
    const fine = isSingleNode
      ? "Nothing is degraded. This is a single node, without redundancy."
      : "Nothing is degraded.";
    return [html("p", { class: "empty" }, health === "healthy" ? fine : "Waiting for the status…")];
  }
  const rank = ({ severity, remedy }) => 2 * SEVERITIES.indexOf(severity) + (remedy ? 0 : 1);
  return [...findings].sort((a, b) => rank(a) - rank(b)).map((finding) => findingView(finding, bringBack));
}

function findingView({ severity, message, remedy, stopped }, bringBack) {
  const cause = html("p", {}, html("strong", {}, severity.toUpperCase()), " ", withCode(message));
  const button = (name) => html("button", { class: "primary", onclick: () => bringBack(name) }, `Bring back ${name}`);
  const buttons = stopped?.length > 0 && html("div", { class: "buttons" }, bringBack && stopped.map(button));
  return html(
    "article",
    { class: "finding", "data-state": severity },
    cause,
    buttons || (remedy && remedyView(remedy)),
  );
}

/** Messages have names between backticks. */
function withCode(message) {
  return message.split("`").map((part, i) => (i % 2 === 1 ? html("code", {}, part) : part));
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
