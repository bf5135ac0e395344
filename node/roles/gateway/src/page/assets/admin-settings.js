// The settings of the database, under the keys of `beam config`.

import { AdminCard, actionsCell, textInput } from "./admin-card.js";
import { dataChanged, settings } from "./database.js";
import { choice, html } from "./dom.js";
import { setSetting, unsetSetting } from "./gateway.js";
import { iriOf } from "./prefixes.js";
import { askUntilDone, field } from "./question.js";
import { toast } from "./toast.js";

const SWITCH = ["false", "true"];

/** The first of the values is the default. The quota is with the databases. */
const SETTINGS = {
  title: { meaning: "Describes the database in lists." },
  "union-default-graph": { values: SWITCH, meaning: "Queries read all graphs together as their default graph." },
  inference: { values: ["none", "rdfs", "rdfs-plus", "owl"], meaning: "Queries also find the facts that follow from the ontology." },
  "ontology-graphs": { meaning: "The graphs whose axioms count, with spaces between them, or all." },
  "spatial-relations": { values: SWITCH, meaning: "Patterns with geo:sfWithin and the like compare geometries." },
  "allow-shacl-warnings": { values: SWITCH, meaning: "Warnings of the shapes refuse no write." },
  "skip-unusable-geometries": { values: SWITCH, meaning: "A geometry that cannot be used is skipped, and fails no request." },
  "skip-unusable-shapes": { values: SWITCH, meaning: "A constraint that cannot run is skipped." },
  isolation: { values: ["serializable", "snapshot", "read-committed"], meaning: "The level of open transactions that name none." },
  "language-tags": { values: ["lower", "usual"], meaning: "Whether HTTP returns en-gb or en-GB." },
};

export function settingsCard() {
  const card = new AdminCard("settings", "Settings");
  const cellsOf = ([key, { meaning }]) => [
    html("td", {}, html("code", {}, key), html("div", {}, html("small", {}, meaning))),
    html("td", {}, html("bdi", {}, valueOf(key))),
    actionsCell(key, { Change: () => askToChange(key) }),
  ];
  const table = { columns: ["Key", "Value", ""], items: Object.entries(SETTINGS), textOf: ([key]) => key, cellsOf };
  const load = () => (settings.values ? card.showTable(table) : card.show(html("p", { class: "empty" }, "The cluster does not answer.")));
  return { element: card.element, load };
}

function valueOf(key) {
  return String(settings.values[key] ?? SETTINGS[key].values?.[0] ?? "");
}

async function askToChange(key) {
  const { meaning, values } = SETTINGS[key];
  const before = valueOf(key);
  const control = values ? choice("value", values.map((value) => [value, value]), before) : textInput("value", { value: before });
  control.autofocus = true;
  const undo = `The change holds for all clients at once. To undo it, ${before ? `set it back to ${before}` : "empty it again"}.`;

  const change = () => {
    const text = control.value.trim();
    const value = key === "ontology-graphs" ? text.split(/\s+/).map((name) => iriOf(name) ?? name).join(" ") : text;
    return text ? setSetting(key, value) : unsetSetting(key);
  };
  const content = [field(key, control, meaning), html("p", { class: "muted" }, undo)];
  if (!(await askUntilDone("Change a setting", content, { yes: "Change" }, change))) return;
  toast(`${key} was changed`);
  dataChanged();
}
