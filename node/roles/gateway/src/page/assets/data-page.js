// The first screen: what is in the database, and the way to put something into it.

import { CensusCard } from "./census-card.js";
import { SUBJECTS } from "./census.js";
import { changes, info, mayWrite, settings } from "./database.js";
import { byId, fill, html } from "./dom.js";
import { downloadGraph } from "./download.js";
import { count, number } from "./format.js";
import { currentVersion } from "./gateway.js";
import { problemView } from "./problem.js";
import { SchemaCard } from "./schema-card.js";
import { askToValidate } from "./validation.js";
import { learn, vocabulary } from "./vocabulary.js";

/** @returns {import("./main.js").Page} */
export function dataPage() {
  const cards = {
    graphs: new CensusCard({ title: "Graphs", unit: "Facts", subject: SUBJECTS.graphs, action: downloadButton }),
    classes: new CensusCard({ title: "Classes", unit: "Resources", subject: SUBJECTS.classes }),
    predicates: new CensusCard({ title: "Predicates", unit: "Facts", subject: SUBJECTS.predicates }),
  };
  fill(
    byId("census"),
    Object.values(cards).map(({ element }) => element),
  );
  byId("invitation").hidden = true;
  for (const element of byId("data").querySelectorAll(".for-writers")) element.hidden = !mayWrite();
  let loading = new AbortController();
  byId("validate").addEventListener("click", () => askToValidate(byId("validation")));
  const schema = new SchemaCard();
  byId("census").before(schema.element);
  /** The version of the database that all figures are complete for. */
  let counted = "";

  function draw() {
    for (const name of ["classes", "predicates"]) {
      for (const { term } of cards[name].figures?.entries ?? []) learn(vocabulary[name], term);
    }
    if (cards.graphs.figures) drawSummary(cards.graphs.figures);
  }

  async function load(left) {
    loading.abort();
    loading = new AbortController();
    const signal = AbortSignal.any([left, loading.signal]);
    try {
      const version = await currentVersion(signal);
      fill(byId("data-problem"));
      if (version === counted) return [...Object.values(cards), schema].forEach((card) => card.redraw());
      const areComplete = await Promise.all(Object.values(cards).map((card) => card.load(signal, draw)));
      // Joining all classes is the most work, so it comes last.
      if (cards.classes.figures) await schema.load(cards.classes.figures, signal);
      if (areComplete.every(Boolean) && !signal.aborted) counted = version;
    } catch (error) {
      if (signal.aborted) return;
      fill(byId("data-problem"), problemView(error));
      byId("census").hidden = !cards.graphs.figures?.total;
    }
  }

  return (_, left) => {
    changes.addEventListener("data", () => load(left), { signal: left });
    changes.addEventListener("language", () => load(left), { signal: left });
    load(left);
  };
}

function drawSummary({ entries, terms, total, isSample }) {
  const isEmpty = total === 0;
  byId("invitation").hidden = !isEmpty;
  byId("census").hidden = isEmpty;
  byId("data-heading").hidden = isEmpty;
  fill(byId("invitation-title"), info.read ? "The graphs that this token may read are empty" : "The database is empty");
  if (isEmpty) return;
  const named = terms - (entries[0].term ? 0 : 1);
  const places = [!entries[0].term && "the default graph", named > 0 && count(named, "named graph")].filter(Boolean);
  fill(byId("data-title"), isSample ? `More than ${number(total)} facts` : count(total, "fact"));
  const union = settings.union_default_graph && named > 0 && " Queries read all graphs together.";
  const rights = info.read && " Only what this token may read is shown.";
  fill(byId("data-summary"), !isSample && `In ${places.join(" and ")}.`, union, rights);
}

/** HTTP has no address for a graph whose name is a blank node. */
function downloadButton(term) {
  if (term && term.type !== "uri") return null;
  const name = `Download ${term?.value ?? "the default graph"}`;
  return html("button", { class: "small", "aria-label": name, onclick: () => downloadGraph(term?.value) }, "Download");
}
