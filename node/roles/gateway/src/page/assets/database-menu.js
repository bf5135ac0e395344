// The menu that chooses the database. It is hidden while `default` is the only one that the caller may use.

import { DEFAULT_DATABASE, database, databaseLink, namedDatabase } from "./address.js";
import { changes, info } from "./database.js";
import { byId, fill, html } from "./dom.js";
import { databaseNames } from "./gateway.js";
import { Problem, problemView } from "./problem.js";
import { currentRoute } from "./routes.js";
import { signIn } from "./token.js";

const LIST_TIMEOUT_MS = 5000;
const NAME = /^[A-Za-z0-9][\w.-]{0,127}$/;

/** Resolves to whether the page goes on with its database. If not, it is leaving for another one, or says why. */
export async function startDatabaseMenu() {
  // A sign-in at a provider has just put the name back into the URL.
  if ((namedDatabase() ?? DEFAULT_DATABASE) !== database) {
    location.reload();
    return false;
  }

  const granted = info.databases.only;
  const isGranted = granted?.includes(database) ?? true;
  if (!isGranted && !namedDatabase() && granted.length > 0) {
    const [first = granted[0]] = (await readNames()) ?? [];
    location.replace(databaseLink(first, location.hash));
    return false;
  }

  // The parameters of a route, such as a resource or a version, belong to the database that is left.
  byId("database").addEventListener("change", ({ target }) => {
    location.assign(databaseLink(target.value, `#/${currentRoute().page}`));
  });
  addEventListener("focus", offerDatabases);
  changes.addEventListener("databases", offerDatabases);
  // The browser's Back button may bring back the page with the other name chosen.
  addEventListener("pageshow", () => (byId("database").value = database));
  draw([]);
  offerDatabases();
  if (!isGranted && info.anonymous) signIn();
  return isGranted && NAME.test(database);
}

/** If the databases cannot be listed, the menu stays as it is. */
async function offerDatabases() {
  const names = await readNames();
  if (!names) return;
  draw(names);

  const detail = `There is no database “${database}” that you may use. Choose another one above.`;
  const isMissing = !names.includes(database);
  fill(byId("connection"), isMissing && problemView(new Problem({ title: "No such database", detail })));
}

function readNames() {
  return databaseNames(AbortSignal.timeout(LIST_TIMEOUT_MS)).catch(() => null);
}

function draw(names) {
  const offered = names.includes(database) ? names : [database, ...names];
  const menu = byId("database");
  menu.hidden = offered.every((name) => name === DEFAULT_DATABASE);
  // New options would close the menu if it is open.
  if (offered.join() === [...menu.options].map(({ value }) => value).join()) return;
  fill(
    menu,
    offered.map((name) => html("option", { value: name, selected: name === database }, name)),
  );
}
