// Reverts a transaction or a load: asks for the plan, lets the user decide, commits, and reports the outcome.

import { dataChanged } from "./database.js";
import { html } from "./dom.js";
import { count } from "./format.js";
import { planRevert, revert } from "./gateway.js";
import { problemView } from "./problem.js";
import { ask } from "./question.js";
import { buttonsView, conflictsView, effectText, planView } from "./revert-plan.js";
import { toast } from "./toast.js";

/** @typedef {import("./gateway.js").Span} Span */

let isCommitting = false;

addEventListener("beforeunload", (event) => isCommitting && event.preventDefault());

/**
 * @param {Span} span
 * @param {AbortSignal} left ends the plan and the question, but not a commit
 */
export async function offerRevert(span, left) {
  if (isCommitting) return toast("Wait until the current revert has ended.");
  const title = span.load ? `Revert ${span.load}` : `Revert transaction ${span.until}`;
  try {
    for (;;) {
      const plan = await planInDialog(title, span, left);
      const conflicts = plan && (await ask(title, planView(plan, span), left));
      if (!conflicts) return;
      const outcome = await commitInDialog(title, span, conflicts);
      if (outcome) return report(outcome, plan, conflicts);
      toast("Nothing was reverted, because another transaction has just changed the same values.");
    }
  } catch (error) {
    ask(title, [problemView(error), buttonsView("Close")]);
  }
}

/** Null if the user cancels. */
async function planInDialog(title, span, left) {
  const dialog = workingDialog(title, "Finding what the revert would change…", "Cancel", left);
  try {
    const whole = await planRevert(span, "refuse", dialog.closed);
    // A revert can have too many conflicts to skip. It can still be forced then.
    const skipping = whole.conflicts > 0 && (await planRevert(span, "skip", dialog.closed).catch((error) => error));
    return dialog.closed.aborted ? null : { whole, skipping };
  } catch (error) {
    if (dialog.closed.aborted) return null;
    throw error;
  } finally {
    dialog.close();
  }
}

/** Null if a conflict has come since a plan that had none. Nothing was changed then. */
async function commitInDialog(title, span, conflicts) {
  const text = "Reverting… A large revert takes a while, and goes on if you hide this dialog.";
  const dialog = workingDialog(title, text, "Hide");
  isCommitting = true;
  try {
    return await revert(span, conflicts);
  } catch (error) {
    if (error.code === "conflict" && conflicts === "refuse") return null;
    // The revert may have committed although its response is lost.
    dataChanged();
    throw error;
  } finally {
    isCommitting = false;
    dialog.close();
  }
}

/** @returns {{closed: AbortSignal, close: () => void}} */
function workingDialog(title, text, button, left = new AbortController().signal) {
  const closing = new AbortController();
  const closed = AbortSignal.any([left, closing.signal]);
  const close = () => closing.abort();
  const content = [html("progress", { "aria-label": text }), html("p", { role: "status" }, text), buttonsView(button)];
  if (!closed.aborted) ask(title, content, closed).then(close);
  return { closed, close };
}

async function report(outcome, plan, conflicts) {
  const warning = warningText(outcome, plan.whole, conflicts);
  const done = outcome.committed
    ? `Reverted as version ${outcome.committed}: ${effectText(outcome)}.`
    : "Nothing was left to revert.";
  if (warning) {
    const notice = html("p", { class: "notice" }, warning);
    ask("The revert met new conflicts", [html("p", {}, done), notice, conflictsView(outcome), buttonsView("Close")]);
  } else {
    toast(done);
  }
  await dataChanged();
}

/** About the conflicts that the user has not seen in the plan. */
function warningText(outcome, plan, conflicts) {
  const unplanned = outcome.conflicts - plan.conflicts;
  const handled = conflicts === "skip" ? "skipped" : "forced";
  return unplanned > 0 ? `The revert also ${handled} ${count(unplanned, "conflict")} that came after its plan.` : "";
}
