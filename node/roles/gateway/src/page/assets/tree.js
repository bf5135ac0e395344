// A tree that reads the children of a resource when it is opened. Its keys are those of the tree view of WAI-ARIA.
//
// A resource appears below each of its parents. One that is its own ancestor ends its branch.

import { assign, byId, fill, html } from "./dom.js";
import { number } from "./format.js";
import { MEMBERS_MAX, childrenOf, countChildren, cyclesOf, rootsOf } from "./hierarchy.js";
import { labelOf, loadLabels } from "./labels.js";
import { queryLink, resourceLink } from "./routes.js";
import { folded, isIri } from "./syntax.js";
import { displayName } from "./terms.js";

/** @typedef {import("./hierarchy.js").Member} Member */

const PAGE_ROWS = 200;
/** After this pause, a typed letter begins a new name. */
const TYPING_PAUSE_MS = 700;

/** Whether the screen is wide enough to show facts beside the tree. */
export const hasRoomForFacts = () => getComputedStyle(byId("tree-facts")).display !== "none";

export class Tree {
  element = html("ul", { role: "tree", "aria-labelledby": "tree-title" });
  hierarchy;
  signal;
  /** @type {WeakMap<Element, Branch | (() => void)>} What each row is, or does. */
  rows = new WeakMap();
  /** @type {Branch | undefined} */
  selected;
  #top;
  #onSelect;
  #typed = { text: "", time: 0 };

  /** @type {(hierarchy: import("./hierarchy.js").Hierarchy, signal: AbortSignal, onSelect: (iri: string) => void)} */
  constructor(hierarchy, signal, onSelect) {
    this.hierarchy = hierarchy;
    this.signal = signal;
    this.#onSelect = onSelect;
    this.#top = new Children(this, this.element, [], () => rootsOf(hierarchy, signal), hierarchy.none);
    assign(this.element, {
      onclick: (event) => this.#click(event),
      onkeydown: (event) => this.#press(event),
      onfocusin: ({ target }) => this.#makeTabStop(target.closest("[role=treeitem]")),
    });
  }

  /** Shows the roots. A single one is opened. */
  async start() {
    await this.#top.load();
    const { branches } = this.#top;
    this.#top.addLast(this.actionRow("Look for cycles", (row) => this.#showCycles(row)));
    this.#makeTabStop(this.#visibleRows()[0]);
    if (branches.length === 1) await branches[0].open();
  }

  /** @param {Member[]} way from the top down. It is opened, and its end is selected. */
  async reveal(way) {
    let children = this.#top;
    let branch;
    for (const member of way) {
      await branch?.open();
      children = branch?.children ?? children;
      branch = await children.find(member);
    }
    this.#select(branch);
    this.#makeTabStop(branch.element);
    this.showSelected();
  }

  showSelected() {
    const { scrollX, scrollY } = window;
    this.selected?.element.firstChild.scrollIntoView({ block: "center" });
    // Beside the facts, only the frame of the tree scrolls.
    if (hasRoomForFacts()) scrollTo(scrollX, scrollY);
  }

  /** A row that does something instead of naming a resource. */
  actionRow(text, action) {
    const row = html("li", { role: "treeitem", class: "action", tabindex: -1 }, html("div", { class: "row" }, text));
    this.rows.set(row, () => action(row));
    return row;
  }

  /** Keeps a way into the tree by Tab, and the focus, when a row goes away. */
  handOver(row, next) {
    if (row.contains(document.activeElement)) next?.focus({ preventScroll: true });
    else if (row.matches("[tabindex='0'], :has([tabindex='0'])")) this.#makeTabStop(next);
  }

  async #showCycles(row) {
    const group = html("ul", { role: "group" });
    const title = html("div", { class: "row" }, "In cycles");
    this.rows.delete(row);
    fill(assign(row, { class: "cycles" }), title, group);
    const read = () => cyclesOf(this.hierarchy, this.signal);
    await new Children(this, group, [], read, "No resource is its own ancestor.").load();
  }

  #click(event) {
    const isOnLink = event.target.closest("a");
    // With these keys, the browser opens the link in another tab.
    if (isOnLink && (event.ctrlKey || event.metaKey || event.shiftKey)) return;
    const row = event.target.closest(".row")?.parentElement;
    if (!row) return;
    event.preventDefault();
    row.focus({ preventScroll: true });
    if (event.target.matches(".twisty")) this.rows.get(row).toggle();
    else this.#activate(row);
  }

  #activate(row) {
    const own = this.rows.get(row);
    if (!(own instanceof Branch)) return own?.();
    this.#select(own);
    own.open();
    this.#onSelect(own.member.iri);
  }

  #select(branch) {
    if (this.selected) this.selected.element.ariaSelected = "false";
    this.selected = branch;
    branch.element.ariaSelected = "true";
  }

  #press(event) {
    const row = event.target.closest("[role=treeitem]");
    if (!row || event.ctrlKey || event.metaKey || event.altKey) return;
    const rows = this.#visibleRows();
    const index = rows.indexOf(row);
    const branch = this.rows.get(row);
    const isOpen = row.ariaExpanded === "true";
    const keys = {
      ArrowDown: () => focus(rows[index + 1]),
      ArrowUp: () => focus(rows[index - 1]),
      Home: () => focus(rows[0]),
      End: () => focus(rows.at(-1)),
      ArrowRight: () => (row.ariaExpanded === "false" ? branch.open() : focus(row.querySelector("[role=treeitem]"))),
      ArrowLeft: () => (isOpen ? branch.toggle() : focus(row.parentElement.closest("[role=treeitem]"))),
      Enter: () => this.#activate(row),
    };
    const isTyping = event.timeStamp - this.#typed.time < TYPING_PAUSE_MS;
    // The key / belongs to the search box.
    const isLetter = [...event.key].length === 1 && event.key !== "/";
    if (Object.hasOwn(keys, event.key)) keys[event.key]();
    else if (event.key === " " && !isTyping) this.#activate(row);
    else if (isLetter) this.#findTyped(event, isTyping, rows, index);
    else return;
    event.preventDefault();
  }

  /** Moves to the next row whose name begins with the typed letters. */
  #findTyped({ key, timeStamp }, goesOn, rows, index) {
    const text = (goesOn ? this.#typed.text : "") + folded(key);
    this.#typed = { text, time: timeStamp };
    const from = goesOn ? index : index + 1;
    const begins = (row) => folded(row.firstChild.textContent).startsWith(text);
    focus([...rows.slice(from), ...rows.slice(0, from)].find(begins));
  }

  #visibleRows() {
    return [...this.element.querySelectorAll("[role=treeitem]:not([role=group][hidden] *)")];
  }

  #makeTabStop(row) {
    if (!row) return;
    for (const other of this.element.querySelectorAll("[tabindex='0']")) other.tabIndex = -1;
    row.tabIndex = 0;
  }
}

/** The row of a resource, with its children. */
class Branch {
  /** @type {Children | undefined} */
  children;
  #tree;
  #group = html("ul", { role: "group", hidden: true });

  /** @type {(tree: Tree, way: Member[], count: number)} The way leads from the top to this resource. */
  constructor(tree, way, count) {
    this.#tree = tree;
    this.way = way;
    this.member = way.at(-1);
    const { iri, isScheme } = this.member;
    const isCycle = way.slice(0, -1).some((above) => above.iri === iri && !above.isScheme);
    const text = html("bdi", { lang: labelOf(iri)?.["xml:lang"] }, displayName({ type: "uri", value: iri }));
    const name = html("a", { href: resourceLink(iri), title: iri, tabindex: -1 }, text);
    const remark = isCycle ? "↻ cycle" : isScheme ? "scheme" : count > 0 && number(count);
    const twisty = html("span", { class: "twisty", "aria-hidden": "true" });
    const row = html("div", { class: "row" }, twisty, name, remark && html("small", {}, remark));
    const opens = !isCycle && (isScheme || count > 0);
    const state = { "aria-selected": "false", "aria-expanded": opens && "false" };
    this.element = html("li", { role: "treeitem", tabindex: -1, ...state }, row, this.#group);
    tree.rows.set(this.element, this);
    const read = () => childrenOf(tree.hierarchy, this.member, tree.signal);
    if (opens) this.children = new Children(tree, this.#group, way, read, "There is nothing below it.");
  }

  async open() {
    if (!this.children) return;
    this.element.ariaExpanded = "true";
    this.#group.hidden = false;
    await this.children.load();
  }

  toggle() {
    if (this.element.ariaExpanded !== "true") return this.open();
    this.#tree.handOver(this.#group, this.element);
    this.element.ariaExpanded = "false";
    this.#group.hidden = true;
  }
}

/** The rows of one level. They are read once, and drawn a page at a time. */
class Children {
  /** @type {Branch[]} Those that are drawn. */
  branches = [];
  #tree;
  #list;
  #way;
  #read;
  #none;
  /** @type {import("./hierarchy.js").Level} Its members are those that are not drawn yet. */
  #level = { members: [], hasMore: false };
  /** @type {Promise<void> | undefined} */
  #loading;
  /** The row after the branches, which tells of the rest, of a failure, or that there is nothing. */
  #end = noRow();

  constructor(tree, list, way, read, none) {
    this.#tree = tree;
    this.#list = list;
    this.#way = way;
    this.#read = read;
    this.#none = none;
    list.append(this.#end);
  }

  load() {
    if (!this.#loading) this.#setEnd(remarkRow("Loading…"));
    this.#loading ??= this.#attempt(async () => {
      const level = await this.#read();
      this.#level = { ...level, members: level.members.filter(({ iri }) => isIri(iri)) };
      await this.#drawPage();
    });
    return this.#loading;
  }

  /** The branch of a member. One that is not among the drawn ones is drawn ahead of its turn. */
  async find(member) {
    const drawn = () => this.branches.find((branch) => branch.member.iri === member.iri);
    if (!drawn()) {
      await loadLabels([member.iri]);
      await this.#draw([member]);
      if (!this.#end.matches(".failed")) this.#setEnd(this.#restRow());
    }
    return drawn();
  }

  addLast(row) {
    this.#list.append(row);
  }

  async #attempt(step) {
    this.#list.ariaBusy = "true";
    try {
      await step();
    } catch (error) {
      const retry = () => this.#list.ariaBusy === "true" || this.#attempt(step);
      this.#setEnd(assign(this.#tree.actionRow(`${error.message} Try again`, retry), { class: "action failed" }));
    }
    this.#list.ariaBusy = "false";
  }

  async #drawPage() {
    const [first] = await this.#draw(this.#level.members.slice(0, PAGE_ROWS));
    this.#setEnd(this.#restRow(), first?.element);
  }

  async #draw(members) {
    const { hierarchy, signal } = this.#tree;
    const iris = members.filter(({ isScheme }) => !isScheme).map(({ iri }) => iri);
    const counts = await countChildren(hierarchy, iris, signal);
    const earlier = new Set(this.branches.map(({ member }) => member.iri));
    const branch = (member) => new Branch(this.#tree, [...this.#way, member], counts.get(member.iri) ?? 0);
    const added = members.filter(({ iri }) => !earlier.has(iri)).map(branch);
    const drawn = new Set(members.map(({ iri }) => iri));
    this.#level.members = this.#level.members.filter(({ iri }) => !drawn.has(iri));
    this.branches.push(...added);
    this.#end.before(...added.map(({ element }) => element));
    return added;
  }

  #restRow() {
    const { members, hasMore, query } = this.#level;
    if (members.length > 0) {
      const showMore = () => this.#list.ariaBusy === "true" || this.#attempt(() => this.#drawPage());
      return this.#tree.actionRow(`Show more (${number(members.length)}${hasMore ? "+" : ""} left)`, showMore);
    }
    if (hasMore) {
      const openQuery = () => (location.hash = queryLink(query, "recent", true, false));
      return this.#tree.actionRow(`These are ${number(MEMBERS_MAX)} of more. Open all as a query`, openQuery);
    }
    return this.branches.length > 0 ? noRow() : remarkRow(this.#none);
  }

  #setEnd(row, focused) {
    this.#end.after(row);
    this.#tree.handOver(this.#end, focused ?? row.closest("[role=treeitem]"));
    this.#end.remove();
    this.#end = row;
  }
}

function noRow() {
  return html("li", { role: "none", hidden: true });
}

function remarkRow(text) {
  return html("li", { role: "none", class: "remark" }, text);
}

/** An open row is as high as all of its children, so only its name is scrolled into view. */
function focus(row) {
  if (!row) return;
  row.focus({ preventScroll: true });
  row.firstChild.scrollIntoView({ block: "nearest" });
}
