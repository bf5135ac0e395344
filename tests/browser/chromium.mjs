// Starts a headless Chromium and speaks the DevTools protocol with it: JSON messages, each ended by NUL, on two pipes.

import { spawn } from "node:child_process";
import { EventEmitter } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

const FLAGS = [
  "--headless",
  "--remote-debugging-pipe",
  "--disable-gpu",
  "--disable-quic",
  "--disable-dev-shm-usage",
  "--no-first-run",
  "--no-proxy-server",
  "--disable-background-networking",
  "--disable-component-update",
  "--disable-sync",
  "--disable-extensions",
  // Processes that are started ahead of need only take time here.
  "--disable-features=SpareRendererForSitePerProcess,PreloadTopChromeWebUI,WebUIOmniboxPopup,WebUIOmniboxAimPopup",
  "--no-startup-window",
  "--lang=en-US",
  "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1, EXCLUDE localhost",
  // Chromium refuses to start its sandbox as root.
  ...(process.getuid?.() === 0 ? ["--no-sandbox"] : []),
];

/** Emits each event of the protocol as `SESSION METHOD`. */
export class Chromium extends EventEmitter {
  #profile = mkdtempSync(join(tmpdir(), "beam-browser-"));
  #calls = new Map();
  #lastId = 0;
  #process;
  #ended;

  constructor() {
    super();
    const stdio = ["ignore", "ignore", "pipe", "pipe", "pipe"];
    this.#process = spawn(process.env.CHROMIUM || "chromium", [...FLAGS, `--user-data-dir=${this.#profile}`], {
      stdio,
    });
    let log = "";
    const note = (text) => (log = (log + text).slice(-2000));
    this.#process.stderr.on("data", note);
    for (const pipe of this.#process.stdio.slice(3)) pipe.on("error", note);
    this.#ended = new Promise((resolve) => {
      this.#process.on("error", resolve).on("exit", () => resolve(new Error(`Chromium has ended:\n${log}`)));
    });
    let unread = "";
    this.#process.stdio[4].setEncoding("utf8").on("data", (text) => {
      const messages = (unread + text).split("\0");
      unread = messages.pop();
      for (const message of messages) this.#receive(JSON.parse(message));
    });
  }

  /** @type {(method: string, params?: object, sessionId?: string) => Promise<any>} */
  async send(method, params = {}, sessionId = undefined) {
    const id = ++this.#lastId;
    const reply = new Promise((resolve) => this.#calls.set(id, resolve));
    this.#process.stdio[3].write(`${JSON.stringify({ id, method, params, sessionId })}\0`);
    const { result, error } = await Promise.race([reply, this.#ended.then((error) => ({ error }))]);
    if (error) throw new Error(`${method}: ${error.message}`);
    return result;
  }

  async close() {
    await this.send("Browser.close").catch(() => this.#process.kill());
    await this.#ended;
    rmSync(this.#profile, { recursive: true, force: true, maxRetries: 10 });
  }

  #receive(message) {
    if (message.method) this.emit(`${message.sessionId} ${message.method}`, message.params);
    this.#calls.get(message.id)?.(message);
    this.#calls.delete(message.id);
  }
}
