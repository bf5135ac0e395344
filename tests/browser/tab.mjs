// A tab of the browser, used as a person would: by mouse and keys.

import { setTimeout as sleep } from "node:timers/promises";

/** Only ends a test that would hang; no test depends on how long something takes. */
const PATIENCE_MS = 60_000;
const KEY_CODES = { Tab: 9, Enter: 13, Escape: 27, " ": 32, ArrowLeft: 37, ArrowRight: 39, ArrowDown: 40, Delete: 46, "/": 191 };
const MODIFIERS = { Alt: 1, Ctrl: 2, Shift: 8 };

/** Returns the first value of `read` that `accept` takes. */
export async function until(what, read, accept = Boolean) {
  const deadline = Date.now() + PATIENCE_MS;
  for (;;) {
    const value = await read();
    if (accept(value)) return value;
    if (Date.now() > deadline) throw new Error(`Timed out waiting for ${what}; last seen: ${JSON.stringify(value)}`);
    await sleep(40);
  }
}

export class Tab {
  /** @type {string[]} Exceptions, console errors and violations of the content security policy. */
  errors = [];
  /** @type {{url: string, headers: Record<string, string>}[]} */
  requests = [];

  /** @param {import("./chromium.mjs").Chromium} browser */
  static async open(browser) {
    const { targetId } = await browser.send("Target.createTarget", { url: "about:blank" });
    const { sessionId } = await browser.send("Target.attachToTarget", { targetId, flatten: true });
    const tab = new Tab(browser, sessionId);
    await Promise.all(["Page", "Runtime", "Log", "Network"].map((domain) => tab.send(`${domain}.enable`)));
    await tab.send("Emulation.setFocusEmulationEnabled", { enabled: true });
    await tab.resize(1400, 900);
    return tab;
  }

  constructor(browser, sessionId) {
    this.send = (method, params) => browser.send(method, params, sessionId);
    this.on = (method, listener) => browser.on(`${sessionId} ${method}`, listener);
    this.next = (method) => new Promise((resolve) => browser.once(`${sessionId} ${method}`, resolve));
    this.on("Network.requestWillBeSent", ({ request }) => this.requests.push(request));
    this.on("Runtime.exceptionThrown", ({ exceptionDetails }) => this.errors.push(describe(exceptionDetails)));
    this.on("Runtime.consoleAPICalled", ({ type, args }) => type === "error" && this.errors.push(JSON.stringify(args)));
    this.on("Log.entryAdded", ({ entry }) => {
      // Chromium logs each refused request, also a syntax error that the page goes on to show.
      const isRefusal = entry.source === "network" && /\/(sparql|store|shacl|datasets|api\/)/.test(entry.url);
      // When the user types over coloured text, Chromium itself tries to keep the colour in an attribute. No script is on the stack then.
      const isOfEditing = entry.source === "security" && entry.text.startsWith("Applying inline style") && !entry.stackTrace;
      if (entry.level === "error" && !isRefusal && !isOfEditing) this.errors.push(`${entry.text} ${entry.url}`);
    });
  }

  /** Loads a new document, also if only the fragment differs. */
  async load(address) {
    for (const url of this.requests.length > 0 ? ["about:blank", address] : [address]) {
      await Promise.all([this.next("Page.loadEventFired"), this.send("Page.navigate", { url })]);
    }
  }

  resize(width, height) {
    return this.send("Emulation.setDeviceMetricsOverride", { width, height, deviceScaleFactor: 1, mobile: false });
  }

  prefer(scheme) {
    return this.send("Emulation.setEmulatedMedia", { features: [{ name: "prefers-color-scheme", value: scheme }] });
  }

  /** Calls a function in the page. Arguments and result travel as JSON. */
  async evaluate(code, ...args) {
    const expression = `(${code})(...${JSON.stringify(args)})`;
    const reply = await this.send("Runtime.evaluate", { expression, awaitPromise: true, returnByValue: true });
    if (reply.exceptionDetails) throw new Error(describe(reply.exceptionDetails));
    return reply.result.value;
  }

  /** The texts of the visible elements that match; of fields, their values. */
  texts(selector) {
    const read = (selector) => {
      const textOf = (element) => {
        if (element.matches("input, textarea, select")) return element.value;
        const lines = element.id === "source" ? [...element.querySelectorAll(".cm-line")] : [element];
        return lines.map(({ textContent }) => textContent).join("\n");
      };
      return [...document.querySelectorAll(selector)].filter((element) => element.getClientRects().length > 0).map(textOf);
    };
    return this.evaluate(read, selector);
  }

  /** Waits for a visible element whose text matches, and returns that text. */
  async sees(selector, pattern = /^/) {
    const matches = (text) => pattern.test(text);
    const texts = await until(
      `${pattern} in ${selector}`,
      () => this.texts(selector),
      (all) => all.some(matches),
    );
    return texts.find(matches);
  }

  misses(selector) {
    return until(
      `no ${selector}`,
      () => this.texts(selector),
      (texts) => texts.length === 0,
    );
  }

  /** Presses again if something that has loaded meanwhile has moved the element away from the pointer. */
  async click(selector) {
    const aim = (selector) => {
      const element = document.querySelector(selector);
      element?.scrollIntoView({ block: "center" });
      const box = element?.getClientRects()[0];
      if (!box) return null;
      const check = (event) => {
        const now = element.getClientRects()[0];
        window.hasMissed = now?.x !== box.x || now?.y !== box.y;
        if (!window.hasMissed) return;
        event.preventDefault();
        event.stopImmediatePropagation();
      };
      addEventListener("mousedown", check, { capture: true, once: true });
      window.hasMissed = false;
      return { x: box.x + box.width / 2, y: box.y + box.height / 2 };
    };
    const mouse = (type, point) =>
      this.send("Input.dispatchMouseEvent", { type, ...point, button: "left", clickCount: 1 });
    const press = async () => {
      const point = await this.evaluate(aim, selector);
      if (!point) return null;
      await mouse("mousePressed", point);
      return (await this.evaluate(() => window.hasMissed)) ? null : point;
    };
    await mouse("mouseReleased", await until(selector, press));
  }

  /** @param {string} chord such as `Enter` or `Ctrl+a` */
  async press(chord) {
    const [key, ...held] = chord.split("+").reverse();
    const modifiers = held.reduce((all, name) => all | MODIFIERS[name], 0);
    const event = { key, modifiers, windowsVirtualKeyCode: KEY_CODES[key] ?? key.toUpperCase().charCodeAt(0) };
    await this.send("Input.dispatchKeyEvent", { ...event, type: "keyDown", text: chord === "Enter" ? "\r" : "" });
    await this.send("Input.dispatchKeyEvent", { ...event, type: "keyUp" });
  }

  /** Presses Tab until an element has the focus. */
  tabTo(selector) {
    return until(`the focus on ${selector}`, async () => {
      await this.press("Tab");
      return (await this.texts(`${selector}:focus-visible`)).length;
    });
  }

  type(text) {
    return this.send("Input.insertText", { text });
  }

  /** Replaces the text of a field. */
  async fill(selector, text) {
    await this.sees(selector);
    await this.evaluate((selector) => document.querySelector(selector).focus(), selector);
    await this.press("Ctrl+a");
    await this.type(text);
  }

  /** Replaces the text of the editor, and leaves the caret between its two parts. */
  async edit(before, after) {
    await this.fill("#source", before + after);
    await until("the text", () => this.texts("#source"), ([text]) => text === before + after);
    for (let i = 0; i < after.length; i++) await this.press("ArrowLeft");
  }

  /** Chooses a file in a field. */
  async attach(selector, name, text) {
    const attach = (selector, name, text) => {
      const [field, chosen] = [document.querySelector(selector), new DataTransfer()];
      chosen.items.add(new File([text], name));
      return field && Object.assign(field, { files: chosen.files }).dispatchEvent(new Event("change"));
    };
    await until(selector, () => this.evaluate(attach, selector, name, text));
  }

  choose(selector, value) {
    const choose = (selector, value) =>
      Object.assign(document.querySelector(selector), { value }).dispatchEvent(new Event("change"));
    return this.evaluate(choose, selector, value);
  }

  /** Steps between page and gateway. `decide` returns "pass", "hold", "fail", or a status or JSON to answer with. */
  async intercept(urlPattern, decide) {
    this.on("Fetch.requestPaused", ({ requestId, request }) => {
      // The page may have cancelled the request meanwhile.
      const reply = (method, params) => this.send(method, { requestId, ...params }).catch(() => {});
      const decision = decide(request);
      if (decision === "pass") reply("Fetch.continueRequest");
      else if (decision === "fail") reply("Fetch.failRequest", { errorReason: "ConnectionRefused" });
      else if (typeof decision === "object") reply("Fetch.fulfillRequest", jsonResponse(decision));
      else if (decision !== "hold") reply("Fetch.fulfillRequest", { responseCode: decision, body: "" });
    });
    await this.send("Fetch.enable", { patterns: [{ urlPattern }] });
  }
}

function jsonResponse(document) {
  return { responseCode: 200, body: Buffer.from(JSON.stringify(document)).toString("base64") };
}

function describe({ exception, text }) {
  return exception?.description ?? text;
}
