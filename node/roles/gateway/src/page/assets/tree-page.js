// The tree page: a hierarchy of classes, of concepts or by any predicate, beside the facts of the selected resource.

import { changes } from "./database.js";
import { byId, fill, html } from "./dom.js";
import { HIERARCHIES, hasLinks, hierarchyBy, wayTo } from "./hierarchy.js";
import { knownPrefixes } from "./prefixes.js";
import { problemView } from "./problem.js";
import { briefView } from "./resource.js";
import { resourceLink, treeLink } from "./routes.js";
import { nameView } from "./terms.js";
import { Tree, hasRoomForFacts } from "./tree.js";

/** @typedef {{of?: string, by?: string, iri?: string}} Route A hierarchy by its name or its predicate, and a resource. */

const TITLES = { classes: "Classes", concepts: "Concepts" };

/** @returns {import("./main.js").Page} */
export function treePage() {
  /** @type {{route: Route, tree: Tree} | null} It stays as it is while the user looks at other pages. */
  let shown = null;
  let building = new AbortController();
  let reading = new AbortController();
  let isStale = false;
  for (const type of ["data", "language"]) changes.addEventListener(type, () => (isStale = true));

  async function build(route, way) {
    building.abort();
    building = new AbortController();
    const { signal } = building;
    isStale = false;
    shown = null;
    try {
      if (!route.by && !Object.hasOwn(TITLES, route.of)) route.of = await likeliest(signal);
      drawKinds(route);
      const hierarchy = route.by ? hierarchyBy(route.by) : HIERARCHIES[route.of];
      const tree = new Tree(hierarchy, signal, select);
      shown = { route, tree };
      fill(byId("tree-rows"), tree.element);
      showFacts(route.iri);
      await tree.start();
      if (route.iri) await tree.reveal(way ?? (await wayTo(hierarchy, route.iri, signal)));
    } catch (error) {
      if (signal.aborted) return;
      isStale = true;
      fill(byId("tree-rows"), problemView(error), shown?.tree.element);
    }
  }

  function select(iri) {
    shown.route.iri = iri;
    history.replaceState(null, "", treeLink(shown.route));
    // A narrow screen has no room beside the tree.
    if (hasRoomForFacts()) showFacts(iri);
    else location.hash = resourceLink(iri);
  }

  async function showFacts(iri) {
    reading.abort();
    reading = new AbortController();
    const { signal } = reading;
    const panel = byId("tree-facts");
    if (!iri) return fill(panel, html("p", { class: "empty" }, "Select a name to see its facts."));
    panel.ariaBusy = "true";
    const view = await briefView({ type: "uri", value: iri }, signal).catch(problemView);
    if (!signal.aborted) fill(panel, view).ariaBusy = "false";
  }

  return (parameters, left) => {
    const route = Object.fromEntries(["of", "by", "iri"].map((name) => [name, parameters.get(name) ?? undefined]));
    const rebuild = () => build(shown?.route ?? route, shown?.tree.selected?.way);
    for (const type of ["data", "language"]) changes.addEventListener(type, rebuild, { signal: left });
    const isShown = shown && [treeLink({}), treeLink(shown.route)].includes(treeLink(route));
    if (!isShown) return build(route);
    history.replaceState(null, "", treeLink(shown.route));
    if (isStale) return rebuild();
    shown.tree.showSelected();
    showFacts(shown.route.iri);
  };
}

/** A thesaurus often comes with a few classes of its own, and then the concepts are what matters. */
async function likeliest(signal) {
  return (await hasLinks(HIERARCHIES.concepts, signal)) ? "concepts" : "classes";
}

function drawKinds({ of, by }) {
  const link = (route, isCurrent, text) =>
    html("a", { href: treeLink(route), "aria-current": isCurrent ? "page" : "false" }, text);
  const predicate = by && html("span", {}, "By ", nameView({ type: "uri", value: by }, knownPrefixes()));
  const kinds = Object.entries(TITLES).map(([name, title]) => link({ of: name }, !by && name === of, title));
  fill(byId("tree-kinds"), kinds, predicate);
}
