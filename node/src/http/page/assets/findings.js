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
  const advice = remedy && withoutCommands(remedy);
  return html(
    "article",
    { class: "finding", "data-state": severity },
    html("p", {}, html("strong", {}, severity.toUpperCase()), " ", message),
    advice ? html("p", { class: "muted" }, advice) : null,
    remedy?.commands.map(commandView),
  );
}

/** A line of the message that ends in the commands need not repeat them: they follow it. */
function withoutCommands({ message, commands }) {
  const lines = message.split("\n").map((line) => {
    const start = line.indexOf(`: ${commands[0]}`);
    return start >= 0 && commands.some((command) => line.endsWith(command)) ? line.slice(0, start) : line;
  });
  return lines.join("\n");
}

function commandView(command) {
  const button = { class: "small end", "aria-label": `Copy ${command}`, onclick: () => copy(command, "Command") };
  return html("div", { class: "command" }, html("code", {}, command), html("button", button, "Copy"));
}
