// Errors as the gateway reports them (RFC 9457), and how they look.

import { html } from "./dom.js";

export class Problem extends Error {
  /** @param {{title: string, detail?: string, reason?: string, code?: string, line?: number, column?: number, status?: number, report?: string}} document */
  constructor({ title, detail, reason, code, line, column, status, report }) {
    super(detail || title);
    this.name = title;
    this.reason = reason ?? this.message;
    this.code = code;
    this.line = line;
    this.column = column;
    this.status = status;
    this.report = report;
  }
}

/** @param {Error} error */
export function problemView(error) {
  return html(
    "div",
    { class: "problem", role: "alert" },
    html("strong", {}, error.name),
    html("pre", {}, error.message),
  );
}
