// A card with graphs, classes or predicates and their counts, the largest first.

import { SAMPLED_FACTS, census, censusQuery, entriesWith } from "./census.js";
import { fill, html } from "./dom.js";
import { number, percentage } from "./format.js";
import { labelOf, loadLabelsOf } from "./labels.js";
import { sleep } from "./poll.js";
import { knownPrefixes, prefixedName } from "./prefixes.js";
import { problemView } from "./problem.js";
import { queryLink } from "./routes.js";
import { folded } from "./syntax.js";
import { termView } from "./terms.js";

const FIRST_ROWS = 12;
const MORE_ROWS = 100;
const FILTER_DELAY_MS = 250;

export class CensusCard {
  /** @type {import("./census.js").Figures | null} */
  figures = null;
  /** @type {import("./census.js").Entry[]} Those that pass the filter. */
  #entries = [];
  #rows = FIRST_ROWS;
  #filtering = new AbortController();
  #size = html("span", { class: "muted" });
  #note = html("div");
  #body = html("div", {}, html("p", { class: "empty" }, "Counting…"));
  #filter;
  #options;

  /**
   * With `whole`, each count is also shown as its percentage of that.
   * @param {{title: string, unit: string, subject: import("./census.js").Subject, id?: string, whole?: number, action?: Function}} options
   */
  constructor(options) {
    const { title, id = title.toLowerCase() } = options;
    this.#options = options;
    const filter = {
      type: "search",
      class: "end",
      placeholder: "Filter",
      "aria-label": `Filter ${title}`,
      hidden: true,
    };
    this.#filter = html("input", { ...filter, oninput: () => this.#applyFilter() });
    const heading = html("div", { class: "bar unbroken" }, html("h2", {}, title), this.#size, this.#filter);
    this.element = html("section", { id, class: "card census" }, heading, this.#note, this.#body);
  }

  /** @type {(signal: AbortSignal, onFigures?: () => void) => Promise<boolean>} Resolves to whether all was counted. */
  async load(signal, onFigures = undefined) {
    try {
      for await (const figures of census(this.#options.subject, signal)) {
        this.figures = figures;
        const sampled = `These are the first ${number(SAMPLED_FACTS)} facts. All are being counted…`;
        fill(this.#note, figures.isSample && html("p", { class: "notice" }, sampled));
        fill(this.#size, number(figures.terms), figures.isSample && "+");
        this.#filter.hidden = figures.terms <= FIRST_ROWS && !this.#filter.value;
        this.#applyFilter();
        onFigures?.();
      }
      return true;
    } catch (error) {
      if (!signal.aborted) this.#fail(error);
      return false;
    }
  }

  /** After the language has changed. */
  redraw() {
    this.#applyFilter();
  }

  #fail(error) {
    if (!this.figures) fill(this.#body);
    if (!this.figures?.isSample) return fill(this.#note, problemView(error));
    const { subject } = this.#options;
    const link = html("a", { href: queryLink(censusQuery(subject), "recent", subject.union) }, "Count all in a query");
    const text = `These are the first ${number(SAMPLED_FACTS)} facts: counting all did not finish. `;
    fill(this.#note, html("p", { class: "notice", title: error.message }, text, link));
  }

  async #applyFilter() {
    this.#filtering.abort();
    this.#filtering = new AbortController();
    const { signal } = this.#filtering;
    const text = this.#filter.value.trim();
    try {
      const entries = text ? await this.#matching(text, signal) : this.figures.entries;
      signal.throwIfAborted();
      this.#entries = entries;
      this.#rows = FIRST_ROWS;
      this.#draw();
    } catch (error) {
      if (!signal.aborted) fill(this.#body, problemView(error));
    }
  }

  async #matching(text, signal) {
    const { entries, terms, isSample } = this.figures;
    await Promise.all([loadLabelsOf(entries.map(({ term }) => term)), sleep(FILTER_DELAY_MS)]);
    const prefixes = knownPrefixes();
    const names = ({ value }) => [value, labelOf(value)?.value, prefixedName(value, prefixes)].join(" ");
    const known = entries.filter(({ term }) => term?.type === "uri" && folded(names(term)).includes(folded(text)));
    if (entries.length === terms && !isSample) return known;
    fill(this.#body, html("p", { class: "empty" }, "Searching…"));
    const found = await entriesWith(this.#options.subject, text, signal);
    const iris = new Set(found.map(({ term }) => term.value));
    return [...known.filter(({ term }) => !iris.has(term.value)), ...found].sort((a, b) => b.count - a.count);
  }

  #draw() {
    const shown = this.#entries.slice(0, this.#rows);
    if (shown.length === 0) return fill(this.#body, html("p", { class: "empty" }, "There are none."));
    const prefixes = knownPrefixes();
    const largest = this.#options.whole ?? Math.max(...shown.map(({ count }) => count));
    const head = html("tr", {}, html("th", {}, "Name"), html("th", { class: "count" }, this.#options.unit));
    const rows = shown.map((entry) => this.#row(entry, largest, prefixes));
    const showMore = () => {
      this.#rows += MORE_ROWS;
      this.#draw();
    };
    const hasMore = this.#entries.length > shown.length;
    const isCapped = !this.#filter.value && this.figures.terms > shown.length;
    const rest = hasMore
      ? html("button", { class: "small", onclick: showMore }, "Show more")
      : isCapped && html("span", { class: "muted" }, "The filter finds the smaller ones.");
    const table = html("table", {}, html("thead", {}, head), html("tbody", {}, rows));
    fill(this.#body, table, rest && html("div", { class: "bar" }, rest));
  }

  #row({ term, count }, largest, prefixes) {
    const share = html("div", { class: "share" });
    share.style.width = `${(100 * count) / largest}%`;
    const { whole, action: actionOf } = this.#options;
    const action = actionOf?.(term);
    const mark = this.figures.isSample && "+";
    return html(
      "tr",
      {},
      html("td", {}, term ? termView(term, prefixes) : "Default graph", share),
      html("td", { class: "count" }, number(count), mark),
      whole && html("td", { class: "count muted" }, percentage(count, whole), mark),
      action !== undefined && html("td", { class: "action" }, action),
    );
  }
}
