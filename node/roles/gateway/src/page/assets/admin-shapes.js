// The shapes that guard the writes of the database.

import { AdminCard } from "./admin-card.js";
import { dataChanged } from "./database.js";
import { html } from "./dom.js";
import { downloadGraph } from "./download.js";
import { count } from "./format.js";
import { update } from "./gateway.js";
import { confirmLoss } from "./question.js";
import { historyLink } from "./routes.js";
import { chooseFiles } from "./upload.js";
import { SHAPES_GRAPH, askToValidate, storedShapeFacts } from "./validation.js";

/** @param {HTMLElement} reportPlace */
export function shapesCard(reportPlace) {
  const buttons = [
    html("button", { id: "add-shapes", onclick: () => chooseFiles(SHAPES_GRAPH) }, "Add"),
    html("button", { id: "validate-here", onclick: () => askToValidate(reportPlace) }, "Validate"),
  ];
  const card = new AdminCard("stored-shapes", "Shapes", buttons);

  async function draw(signal) {
    const facts = await storedShapeFacts(signal);
    if (facts === 0) return card.show(html("p", { class: "empty" }, "There are none. Stored SHACL shapes refuse each write that violates them."));
    const button = (verb, onclick) => html("button", { class: "small", "aria-label": `${verb} the shapes`, onclick }, verb);
    const actions = [button("Download", () => downloadGraph(SHAPES_GRAPH)), button("Remove", () => askToRemove(facts))];
    const state = html("span", {}, `Shapes with ${count(facts, "fact")} guard all writes.`);
    card.show(html("div", { class: "bar" }, state, html("div", { class: "buttons end" }, actions)));
  }

  return { element: card.element, load: (signal) => card.attempt(() => draw(signal), signal) };
}

async function askToRemove(facts) {
  const history = html("a", { href: historyLink({ graph: SHAPES_GRAPH }) }, "history of the shapes");
  const words = {
    title: "Remove all shapes?",
    effect: `This deletes the ${count(facts, "fact")} of the shapes. Writes are then no longer checked.`,
    undo: ["To undo this, revert it in the ", history, ", while the data still conforms."],
    verb: "Remove",
  };
  if (await confirmLoss(words, () => update(`DROP GRAPH <${SHAPES_GRAPH}>`, {}))) dataChanged();
}
