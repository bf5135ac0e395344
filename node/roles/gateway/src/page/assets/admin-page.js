// The admin page: databases, settings, prefixes, indexes and shapes, and the state of backups and repairs.
//
// It offers only what the caller may do, but the gateway decides.

import { database } from "./address.js";
import { databasesCard } from "./admin-databases.js";
import { indexesCard } from "./admin-indexes.js";
import { contextsCard, prefixesCard } from "./admin-prefixes.js";
import { safetyCards } from "./admin-safety.js";
import { settingsCard } from "./admin-settings.js";
import { shapesCard } from "./admin-shapes.js";
import { changes, info, readSettings } from "./database.js";
import { byId, fill, html } from "./dom.js";

/** @returns {import("./main.js").Page} */
export function adminPage() {
  if (!info.configures) {
    fill(byId("admin"), html("h1", { class: "unseen" }, "Admin"), html("p", { class: "empty" }, "This page needs the token of an admin."));
    return () => {};
  }

  const own = [settingsCard(), prefixesCard(), indexesCard(), shapesCard(byId("admin-report")), contextsCard()];
  const [settings, prefixes, ...others] = own.map(({ element }) => element);
  const stack = (...cards) => html("div", { class: "stack" }, cards);
  fill(byId("admin-title"), `Database ${database}`);
  fill(byId("admin-database"), stack(settings, others[1]), stack(prefixes, others[0], others[2]));

  const databases = databasesCard();
  const safety = info.monitors ? safetyCards() : undefined;
  fill(byId("admin-cluster"), databases.element, safety && stack(safety.elements));

  let loading = new AbortController();
  function load(left) {
    loading.abort();
    loading = new AbortController();
    for (const card of [...own, databases]) card.load(AbortSignal.any([left, loading.signal]));
  }

  return async (_, left) => {
    safety?.watch(left);
    await readSettings("latest");
    // Each change on this page reads the settings again, and so does a return to the browser's window.
    changes.addEventListener("settings", () => load(left), { signal: left });
    if (!left.aborted) load(left);
  };
}
