// The card of the data page that shows the classes and the links between them.

import { assign, fill, html, onWidth } from "./dom.js";
import { count, number, rounded } from "./format.js";
import { labelOf, loadLabels } from "./labels.js";
import { problemView } from "./problem.js";
import { ClassGraph } from "./schema-excerpt.js";
import { SAMPLED_INSTANCES, declaredLinks, isMeta, usedLinks } from "./schema.js";
import { folded } from "./syntax.js";
import { displayName, localName } from "./terms.js";

const FIRST_CLASSES = 10;
const FIRST_CLASSES_IF_NARROW = 5;
const NARROW_PX = 700;
const MORE_CLASSES = 6;
const CLASSES_MAX = 60;
/** Below this, names cannot be read; the picture scrolls instead. */
const SCALE_MIN = 0.85;
const MATCHES_MAX = 12;
const SOURCES = { used: "Links in the data", declared: "Links in the ontology" };

export class SchemaCard {
  /** @type {Partial<Record<keyof SOURCES, import("./schema.js").Schema & {graph: ClassGraph}>>} */
  #schemas = {};
  /** @type {import("./census.js").Figures} */
  #classes;
  /** What the user has chosen. */
  #choice = { source: "", centre: "", more: 0 };
  #drawings = 0;
  #source = html("select", { "aria-label": "Which links", hidden: true, onchange: ({ target }) => this.#choose({ source: target.value }) });
  #find = html("input", { type: "search", placeholder: "Find a class", "aria-label": "Find a class", hidden: true, oninput: () => this.#offer() });
  #matches = html("div", { class: "bar matches", hidden: true });
  #problem = html("div");
  #frame = html("div", { class: "graph" });
  #note = html("span", { class: "muted", role: "status" });
  #buttons = html("div", { class: "buttons end" });

  constructor() {
    const heading = html("div", { class: "bar" }, html("h2", {}, "How the classes are linked"), html("span", { class: "end" }), this.#source, this.#find);
    const foot = html("div", { class: "bar" }, this.#note, this.#buttons);
    this.element = html("section", { id: "schema", class: "card", hidden: true }, heading, this.#matches, this.#problem, this.#frame, foot);
    onWidth(this.#frame, () => this.#draw());
  }

  /** @type {(classes: import("./census.js").Figures, signal: AbortSignal) => Promise<void>} */
  async load(classes, signal) {
    this.#classes = classes;
    const entries = classes.entries.filter(({ term }) => term.type === "uri" && !isMeta(term.value));
    const instances = new Map(entries.map(({ term, count }) => [term.value, count]));
    if (this.element.hidden && instances.size > 0) {
      // The cards below it move now, and not while the user aims at them.
      fill(this.#frame, html("p", { class: "empty" }, "Looking for links…"));
      this.element.hidden = false;
    }

    const show = (source, schema) => {
      const isUsed = source === "used";
      const graph = new ClassGraph(schema.links, isUsed ? instances : new Map());
      this.#schemas[source] = { ...schema, graph, isCut: schema.isCut || (isUsed && classes.terms > classes.entries.length) };
      this.#draw();
    };
    const loadUsed = async () => {
      for await (const schema of usedLinks([...instances.keys()], signal)) show("used", schema);
    };

    const outcomes = await Promise.allSettled([loadUsed(), declaredLinks(signal).then((schema) => show("declared", schema))]);
    // The note says that a sample is one.
    const { reason } = outcomes.find(({ reason }, i) => reason && !this.#schemas[Object.keys(SOURCES)[i]]) ?? {};
    if (signal.aborted) return;
    fill(this.#problem, reason && problemView(reason));
    if (reason) fill(this.#frame);
    this.#draw();
  }

  /** After the language has changed. */
  redraw() {
    this.#draw();
  }

  /** The links in the data, unless only the ontology has any. */
  get #shown() {
    const { used, declared } = this.#schemas;
    const isDeclared = declared?.links.length > 0 && !(used?.links.length > 0);
    return this.#choice.source || (isDeclared ? "declared" : "used");
  }

  #choose(choice) {
    this.#choice = { source: this.#shown, centre: "", more: 0, ...choice };
    this.#matches.hidden = true;
    this.#find.value = "";
    return this.#draw();
  }

  async #draw() {
    const schema = this.#schemas[this.#shown];
    // The declared links arrive first, and would be replaced at once.
    if (!this.#schemas.used && !this.#problem.hasChildNodes()) return;
    this.element.hidden = !(schema?.graph.weights.size > 0) && !this.#problem.hasChildNodes();
    if (!schema || this.#frame.clientWidth === 0) return;

    const { centre, more } = this.#choice;
    const size = (this.#frame.clientWidth < NARROW_PX ? FIRST_CLASSES_IF_NARROW : FIRST_CLASSES) + more;
    const excerpt = schema.graph.excerpt(size, centre || undefined);
    const links = [...excerpt.arrows.flatMap(({ links }) => links), ...excerpt.classes.flatMap((iri) => excerpt.loops.get(iri) ?? [])];
    const drawing = ++this.#drawings;
    const iris = [...excerpt.classes, ...links.map(({ property }) => property)];
    const [{ schemaPicture }] = await Promise.all([import("./schema-picture.js"), loadLabels(iris)]);
    if (drawing !== this.#drawings) return;

    const sizeOf = (iri) => this.#instancesOf(iri);
    const options = { sizeOf, mark: schema.isSample ? "+" : "", centre, onCentre: (iri) => this.#centreOn(iri) };
    const { view, width, height } = schemaPicture(excerpt, options, this.#frame.clientWidth / SCALE_MIN);
    const scale = Math.max(SCALE_MIN, Math.min(1, this.#frame.clientWidth / width));
    fill(this.#frame, assign(view, { width: Math.floor(width * scale), height: height * scale }));
    this.#drawControls(schema, excerpt.classes.length, links.length, excerpt.classes.length === size && size < CLASSES_MAX);
  }

  async #centreOn(iri) {
    await this.#choose({ centre: iri });
    this.#frame.querySelector(".expanded circle")?.focus();
  }

  #instancesOf(iri) {
    const entry = this.#classes.entries.find(({ term }) => term.value === iri);
    if (!entry) return undefined;
    return `${rounded(entry.count)}${this.#classes.isSample ? "+" : ""} instance${entry.count === 1 ? "" : "s"}`;
  }

  #drawControls({ graph, links, isCut, isSample }, classes, shownLinks, mayGrow) {
    const sources = Object.entries(SOURCES).filter(([source]) => this.#schemas[source]?.graph.weights.size > 0);
    fill(this.#source, sources.map(([value, name]) => html("option", { value, selected: value === this.#shown }, name)));
    this.#source.hidden = sources.length < 2;
    this.#find.hidden = graph.weights.size <= FIRST_CLASSES_IF_NARROW;

    const least = isCut || isSample ? "at least " : "";
    const ofAll = (shown, all, noun) => `${shown < all ? `${number(shown)} of ` : ""}${least}${noun(all)}`;
    const classesText = ofAll(classes, graph.weights.size, (n) => `${number(n)} class${n === 1 ? "" : "es"}`);
    const sampled = isSample && ` The counts are of up to ${SAMPLED_INSTANCES} instances of each class.`;
    const hasOthers = this.#shown === "used" && this.#classes.entries.some(({ term }) => term.type !== "uri" || isMeta(term.value));
    const others = hasOthers && " Blank nodes and the classes of RDF, OWL and SHACL are left out.";
    const hint = " A dot shows the links of a class, and a name opens it.";
    fill(this.#note, `This shows ${classesText}, and ${ofAll(shownLinks, links.length, (n) => count(n, "link"))}.`, others, sampled, hint);

    const hadFocus = this.#buttons.contains(document.activeElement);
    const button = (name, onclick) => html("button", { class: "small", onclick }, name);
    const grow = () => this.#choose({ ...this.#choice, source: this.#shown, more: this.#choice.more + MORE_CLASSES });
    const isChanged = Boolean(this.#choice.centre) || this.#choice.more > 0;
    fill(this.#buttons, isChanged && button("Overview", () => this.#choose({})), mayGrow && classes < graph.weights.size && button("Show more", grow));
    if (hadFocus) (this.#buttons.lastChild ?? this.#frame.querySelector("circle")).focus({ preventScroll: true });
  }

  async #offer() {
    const all = [...this.#schemas[this.#shown].graph.weights.keys()];
    await loadLabels(all);
    const wanted = folded(this.#find.value.trim());
    const namesOf = (iri) => [localName(iri), labelOf(iri)?.value ?? ""].map(folded);
    const found = all.filter((iri) => namesOf(iri).some((name) => name.includes(wanted)));
    found.sort((a, b) => namesOf(b).includes(wanted) - namesOf(a).includes(wanted));

    const button = (iri) =>
      html("button", { class: "small", title: iri, onclick: () => this.#centreOn(iri) }, html("bdi", {}, displayName({ type: "uri", value: iri })));
    const note = found.length === 0 ? "No class has this name." : found.length > MATCHES_MAX && `${number(found.length - MATCHES_MAX)} more`;
    fill(this.#matches, found.slice(0, MATCHES_MAX).map(button), note && html("span", { class: "muted" }, note)).hidden = !wanted;
  }
}
