// What the page knows of the caller and of the database's settings, and the event that the data has changed.

import { get } from "./gateway.js";
import { forgetLabels } from "./labels.js";
import { setDatabasePrefixes } from "./prefixes.js";

/** The document `api/info`: the cluster's name, and the caller's token, role and rights. */
export const info = {};

export const settings = { union_default_graph: false, prefixes: {}, text_indexes: {}, inference: "none" };

/** Dispatches `settings` after they were read, `data` after this page has changed facts, and `language`. */
export const changes = new EventTarget();

const SETTINGS_TIMEOUT_MS = 3000;

export const mayWrite = () => info.writes;

/** Keeps the former settings if the cluster does not answer: the cluster page must open then, too. */
export async function readSettings(at = "recent") {
  const read = await get(`api/settings?at=${at}`, AbortSignal.timeout(SETTINGS_TIMEOUT_MS)).catch(() => null);
  if (!read) return;
  Object.assign(settings, read);
  setDatabasePrefixes(read.prefixes);
  changes.dispatchEvent(new Event("settings"));
}

/** After an update or an upload, which may have brought labels and prefixes. */
export async function dataChanged() {
  forgetLabels();
  // The prefixes of an upload are stored after its facts.
  await readSettings("latest");
  changes.dispatchEvent(new Event("data"));
}
