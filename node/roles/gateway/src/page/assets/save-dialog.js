// The dialogs that save a query in the database, and delete one.

import { dataChanged } from "./database.js";
import { html } from "./dom.js";
import { firstComment } from "./query-tabs.js";
import { askUntilDone, confirmLoss, field } from "./question.js";
import { QUERIES_GRAPH, mayWriteQueries, remove, save } from "./saved.js";
import { toast } from "./toast.js";

/** @typedef {import("./saved.js").Saved} Saved */

const TITLE_CHARACTERS_MAX = 200;

/** @param {Saved} [opened] */
export function maySave(opened) {
  return mayWriteQueries(QUERIES_GRAPH) || Boolean(opened && mayWriteQueries(opened.graph));
}

/** @type {(request: import("./gateway.js").Request, opened?: Saved) => Promise<Saved | null>} Null if the user cancels. */
export async function askToSave({ text, union, infer }, opened) {
  const proposed = opened?.title ?? firstComment(text) ?? "";
  const title = html("input", { name: "title", value: proposed, required: true, pattern: ".*\\S.*", autofocus: true });
  if (proposed.length <= TITLE_CHARACTERS_MAX) title.maxLength = TITLE_CHARACTERS_MAX;
  const description = html("textarea", { name: "description", rows: 3 }, opened?.description);

  const replaces = Boolean(opened) && mayWriteQueries(opened.graph);
  const graph = replaces ? opened.graph : QUERIES_GRAPH;
  const readers = html("p", { class: "muted" }, `All who may read the ${graph ? `graph <${graph}>` : "default graph"} will see it.`);
  const verbs = replaces ? { replace: "Save", ...(maySave() && { add: "Save as a new query" }) } : { add: "Save" };

  const content = [field("Title", title), field("Description", description), readers];
  const saved = await askUntilDone("Save in the database", content, verbs, (choice) => {
    const query = { text, union, infer, title: title.value.trim(), description: description.value.trim() };
    return save(query, choice === "replace" ? opened : undefined);
  });
  if (!saved) return null;
  toast("Saved. Copy link shares it.");
  dataChanged();
  return saved;
}

/** @type {(saved: Saved) => Promise<boolean>} */
export async function askToDelete(saved) {
  const words = {
    title: "Delete this saved query?",
    effect: ["“", html("bdi", {}, saved.title), "” is deleted for all users, and links to it stop working."],
    verb: "Delete",
  };
  const isDeleted = await confirmLoss(words, () => remove(saved));
  if (isDeleted) dataChanged();
  return isDeleted;
}
