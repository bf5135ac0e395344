// The databases of the cluster with their sizes and quotas: creating, copying, dropping, and bringing back.

import { DEFAULT_DATABASE, database, databaseLink } from "./address.js";
import { AdminCard, actionsCell, textInput } from "./admin-card.js";
import { changes, info, readSettings } from "./database.js";
import { fill, html } from "./dom.js";
import { binaryBytes, percentage } from "./format.js";
import { copyDatabase, createDatabase, databaseSize, dropDatabase, get, setSetting } from "./gateway.js";
import { askUntilDone, confirmLoss, field } from "./question.js";
import { toast } from "./toast.js";

/** @typedef {{name: string, last_version: string | null}} Listed A dropped one has the last version that had it. */

const NAME = { required: true, autofocus: true, pattern: "[A-Za-z0-9][\\w.\\-]{0,127}" };
const NAME_HELP = "Up to 128 letters, digits, _, . and -, beginning with a letter or a digit.";
const QUOTA = { placeholder: "none", pattern: "\\s*(none|[\\d.]+\\s*([KkMmGgTt][Ii]?)?[Bb])\\s*" };
const QUOTA_HELP = "A size such as 20GiB. A database of that size refuses inserts; deletes still work.";

export function databasesCard() {
  const create = info.manages_databases && html("button", { id: "create-database", onclick: askToCreate }, "Create");
  const card = new AdminCard("databases", "Databases", create);

  async function draw(signal) {
    const { databases } = await get("api/databases", signal);
    const sizes = new Map();
    const sizeOf = (name) => sizes.get(name) ?? sizes.set(name, databaseSize(name, signal)).get(name);
    card.showTable({
      columns: ["Name", "Size", "Quota", ""],
      // The newest drop comes first among the dropped ones.
      items: [...databases.filter((listed) => !listed.last_version), ...databases.filter((listed) => listed.last_version).reverse()],
      textOf: ({ name }) => name,
      cellsOf: (listed) => (listed.last_version ? droppedCells(listed) : liveCells(listed.name, sizeOf(listed.name))),
    });
  }

  return { element: card.element, load: (signal) => card.attempt(() => draw(signal), signal) };
}

function liveCells(name, reading) {
  const link = html("a", { href: databaseLink(name, "#/admin"), "aria-current": name === database && "true" }, name);
  const [named, size, quota] = [html("td", {}, link), html("td", { class: "count" }, "…"), html("td", { class: "count" })];
  const show = ({ bytes, quota_bytes: limit, title }) => {
    fill(named, link, title && [" ", html("small", {}, html("bdi", {}, title))]);
    fill(size, binaryBytes(bytes));
    fill(quota, limit === null ? html("span", { class: "muted" }, "none") : quotaView(bytes, limit));
  };
  reading.then(show, (error) => fill(size, html("span", { class: "muted", title: error.message }, "unknown")));

  const actions = actionsCell(name, {
    Quota: async () => askForQuota(name, (await reading.catch(() => null))?.quota),
    Copy: info.manages_databases && (() => askToCopy(name)),
    Drop: info.manages_databases && name !== DEFAULT_DATABASE && (() => askToDrop(name, reading)),
  });
  return [named, size, quota, actions];
}

function quotaView(bytes, limit) {
  const use = bytes >= limit ? html("strong", { class: "bad" }, "full") : html("span", { class: "muted" }, percentage(bytes, limit));
  return [binaryBytes(limit), " ", use];
}

function droppedCells({ name, last_version: version }) {
  const named = html("td", { colspan: 3, class: "muted" }, html("s", {}, name), ` was dropped after version ${version}`);
  return [named, actionsCell(`${name} of version ${version}`, { "Bring back": () => askToBringBack(name, version) })];
}

function announce(message) {
  toast(message);
  changes.dispatchEvent(new Event("databases"));
  readSettings("latest");
}

async function askToCreate() {
  const [name, quota] = [textInput("name", NAME), textInput("quota", QUOTA)];
  const content = [field("Name", name, NAME_HELP), field("Quota", quota, QUOTA_HELP)];
  // If only the quota fails, the next attempt must not create the database again.
  const create = async () => {
    if (!name.readOnly) await createDatabase(name.value);
    name.readOnly = true;
    if (quota.value.trim()) await setSetting("quota", quota.value.trim(), name.value);
  };
  await askUntilDone("Create a database", content, { yes: "Create" }, create);
  if (name.readOnly) announce(`The database ${name.value} was created`);
}

async function askForQuota(name, value) {
  const quota = textInput("quota", { ...QUOTA, value, autofocus: true });
  const set = () => setSetting("quota", quota.value.trim() || "none", name);
  if (await askUntilDone(`Quota of ${name}`, [field("Quota", quota, QUOTA_HELP)], { yes: "Set" }, set)) announce("The quota was set");
}

async function askToCopy(source) {
  const [name, at] = [textInput("name", NAME), textInput("at", { placeholder: "latest" })];
  const content = [
    html("p", {}, "The copy gets all facts, settings and shapes, but no history. It takes about as long as a load."),
    field("Name of the copy", name, NAME_HELP),
    field("As it was at", at, "A version such as 1.42, a time such as 2026-12-26T14:05Z, or -10m for ten minutes ago."),
  ];
  const copy = () => copyDatabase(source, name.value, at.value.trim() || undefined);
  if (await askUntilDone(`Copy ${source}`, content, { yes: "Copy" }, copy)) announce(`${source} was copied to ${name.value}`);
}

async function askToBringBack(source, version) {
  const name = textInput("name", { ...NAME, value: source });
  const content = [html("p", {}, `This copies ${source} as it was at version ${version}.`), field("Name", name, NAME_HELP)];
  const copy = () => copyDatabase(source, name.value, version);
  if (await askUntilDone(`Bring back ${source}`, content, { yes: "Bring back" }, copy)) announce(`${name.value} is back`);
}

async function askToDrop(name, reading) {
  const size = await reading.then(({ bytes }) => ` (${binaryBytes(bytes)})`, () => "");
  const words = {
    title: `Drop the database ${name}?`,
    effect: `This deletes all its facts${size}, settings and shapes, and ends its loads and change feeds.`,
    undo: "To undo this, choose Bring back in this list, for as long as the cluster keeps that history.",
    verb: "Drop",
  };
  if (!(await confirmLoss(words, () => dropDatabase(name)))) return;
  if (name === database) location.assign(databaseLink(DEFAULT_DATABASE, "#/admin"));
  else announce(`${name} was dropped`);
}
