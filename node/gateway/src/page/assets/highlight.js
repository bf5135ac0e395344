// The coloured copy of the editor's text: one element for each line.

import { html } from "./dom.js";
import { tokens } from "./lexer.js";

/**
 * @param {string} source
 * @param {number | null} errorOffset the first visible token from there on is marked, or else the last one
 * @returns {HTMLElement[]}
 */
export function highlight(source, errorOffset) {
  const all = [...tokens(source)];
  const visible = all.filter(({ kind }) => kind !== "space" && kind !== "comment");
  const wrong = errorOffset === null ? null : (visible.find(({ end }) => end > errorOffset) ?? visible.at(-1));
  const lines = [[]];
  for (const token of all) {
    token.text.split("\n").forEach((text, i) => {
      if (i > 0) lines.push([]);
      if (text) lines.at(-1).push(html(token === wrong ? "mark" : "span", { class: token.kind }, text));
    });
  }
  return lines.map((line) => html("div", { class: "line" }, line));
}

/** @type {(copy: Element, before: string) => DOMRect} Where on the screen the text `before` ends. */
export function placeAfter(copy, before) {
  const lines = before.split("\n");
  const line = copy.children[lines.length - 1];
  let column = lines.at(-1).length;
  for (const token of line.children) {
    if (column <= token.textContent.length) {
      const range = new Range();
      range.setStart(token.firstChild, column);
      return range.getBoundingClientRect();
    }
    column -= token.textContent.length;
  }
  return line.getBoundingClientRect();
}
