// What a revert would change, as the content of the dialog that asks whether to commit it.

import { changesView } from "./difference.js";
import { html } from "./dom.js";
import { count, number } from "./format.js";
import { DEFAULT_GRAPH, isFiltered } from "./history-filter.js";

/**
 * `whole` undoes everything. If it has conflicts, `skipping` is the plan without them, or why there is none.
 * @typedef {import("./gateway.js").Reverted} Reverted
 * @typedef {{whole: Reverted, skipping: Reverted | Error | false}} Plan
 */

/**
 * The value of a button that commits says what to do about conflicts.
 * @type {(plan: Plan, filter: import("./history-filter.js").Filter) => any[]}
 */
export function planView({ whole, skipping }, filter) {
  const notUndone = (whole.not_undone ?? []).map(notUndoneView);
  const scope = [isFiltered(filter) && scopeView(filter), ...notUndone];
  if (isEmpty(whole)) {
    const text = "There is nothing to revert: later transactions have already undone these changes.";
    return [scope, notUndone.length === 0 && html("p", {}, text), buttonsView("Close")];
  }
  if (whole.conflicts > 0) return [scope, conflictChoiceView(whole, skipping)];
  const size = (text, facts) => html("li", {}, html("span", {}, text), html("strong", {}, count(facts, "fact")));
  return [
    scope,
    html("ul", { class: "sizes" }, size("To bring back", whole.inserted), size("To delete", whole.deleted)),
    html("p", { class: "muted" }, "The revert is a new transaction. It keeps later changes, and can be reverted, too."),
    filter.load && html("p", { class: "muted" }, "If a later load has some of these facts, repeat it afterwards."),
    buttonsView("Cancel", html("button", { value: "refuse", class: "primary" }, "Revert")),
  ];
}

function notUndoneView({ graph, changes }) {
  const text = `The revert leaves out ${count(changes, "change")} in ${graph}, which only an admin can undo.`;
  return html("p", { class: "notice" }, text);
}

function scopeView({ graph, subject, load }) {
  const facts = [
    subject && [" with the subject ", html("code", {}, subject)],
    graph && (graph === DEFAULT_GRAPH ? " in the default graph" : [" in the graph ", html("code", {}, graph)]),
  ];
  return html(
    "p",
    { class: "scope" },
    "Only the facts",
    facts,
    ` are reverted. Other changes of the ${load ? "load" : "transaction"} stay.`,
  );
}

function isEmpty({ inserted, deleted }) {
  return inserted + deleted === 0;
}

function conflictChoiceView(whole, skipping) {
  const canSkip = !(skipping instanceof Error) && !isEmpty(skipping);
  const option = (name, text) => html("p", {}, html("strong", {}, name), " ", text);
  const notice = `Later transactions have changed the same values: ${count(whole.conflicts, "conflict")}.`;
  return [
    html("p", { class: "notice" }, notice),
    conflictsView(whole),
    option("Skip", skipText(skipping)),
    option("Force", `reverts everything, so old values stand beside the later ones: ${plannedText(whole)}.`),
    buttonsView(
      "Cancel",
      html("button", { value: "force", class: "danger" }, "Force"),
      html("button", { value: "skip", class: "primary", disabled: !canSkip }, "Skip conflicts"),
    ),
  ];
}

function skipText(skipping) {
  if (skipping instanceof Error) return `is not possible: ${skipping.message}`;
  if (isEmpty(skipping)) return "would change nothing, because all of the values have conflicts.";
  return `keeps these values as they are now, and reverts the rest: ${plannedText(skipping)}.`;
}

function plannedText({ inserted, deleted }) {
  return `${count(inserted, "fact")} to bring back, ${number(deleted)} to delete`;
}

/** @type {(outcome: Reverted) => string} */
export function effectText({ inserted, deleted }) {
  return `${count(inserted, "fact")} brought back, ${number(deleted)} deleted`;
}

/** @type {(reverted: Reverted) => any[]} The later changes that conflict with a revert. */
export function conflictsView({ conflicts, listed_conflicts: listed }) {
  const shown = `Only the first ${number(listed.length)} of ${count(conflicts, "conflict")} are shown.`;
  return [changesView(listed, "Conflicts"), listed.length < conflicts && html("p", { class: "muted" }, shown)];
}

/** @type {(dismiss: string, ...others: HTMLElement[]) => HTMLElement} Enter chooses the button that changes nothing. */
export function buttonsView(dismiss, ...others) {
  return html("div", { class: "buttons" }, html("button", { value: "", autofocus: true }, dismiss), others);
}
