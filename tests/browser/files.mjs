// Files that a test drops on the page, and those that the page saves.

import { mkdtempSync, readFileSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { until } from "./tab.mjs";

export class Files {
  #folder = mkdtempSync(join(tmpdir(), "beam-files-"));
  #downloads = join(this.#folder, "downloads");
  #tab;

  /** Gives `body` the files of a tab, and removes them afterwards. */
  static async of(tab, body) {
    const files = new Files();
    files.#tab = tab;
    try {
      await tab.send("Page.setDownloadBehavior", { behavior: "allow", downloadPath: files.#downloads });
      await body(files);
    } finally {
      rmSync(files.#folder, { recursive: true, force: true });
    }
  }

  /** Drags a file onto the page. */
  async drop(name, content) {
    const path = join(this.#folder, name);
    writeFileSync(path, content);
    const data = { items: [], files: [path], dragOperationsMask: 1 };
    const drag = (type) => this.#tab.send("Input.dispatchDragEvent", { type, x: 200, y: 200, data });
    // A drop is lost unless the browser knows that the page has accepted the drag, so the whole gesture is repeated.
    await until("the page to accept the file", async () => {
      await drag("dragEnter");
      await drag("dragOver");
      if ((await this.#tab.texts("#drop")).length === 0) return false;
      await drag("drop");
      return (await this.#tab.texts("#upload")).length > 0;
    });
  }

  /** The names of the files that the page has saved. */
  get saved() {
    return readdirSync(this.#folder).includes("downloads") ? readdirSync(this.#downloads) : [];
  }

  /** Waits until the page has saved a file, and returns its text. */
  async read(name) {
    await until(`the file ${name}`, () => this.saved.join() === name);
    const text = readFileSync(join(this.#downloads, name), "utf8");
    rmSync(join(this.#downloads, name));
    return text;
  }
}
