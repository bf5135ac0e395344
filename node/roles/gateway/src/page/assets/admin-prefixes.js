// The prefixes and the JSON-LD contexts that the database stores.

import { AdminCard, actionsCell, textInput } from "./admin-card.js";
import { dataChanged, settings } from "./database.js";
import { fill, html } from "./dom.js";
import { bytes } from "./format.js";
import { get, setContext, setSetting, unsetSetting } from "./gateway.js";
import { askUntilDone, confirmLoss, field } from "./question.js";
import { historyLink } from "./routes.js";

const SETTINGS_GRAPH = "urn:beam:config";

export function prefixesCard() {
  const card = new AdminCard("prefixes", "Prefixes", html("button", { id: "add-prefix", onclick: () => askForPrefix() }, "Add"));
  const cellsOf = ([name, namespace]) => [
    html("td", {}, html("code", {}, `${name}:`)),
    html("td", {}, namespace),
    actionsCell(`${name}:`, { Change: () => askForPrefix(name), Remove: () => askToRemovePrefix(name, namespace) }),
  ];
  const table = { columns: ["Name", "Namespace", ""], textOf: (prefix) => prefix.join(": "), cellsOf };
  const none = "There is none. Each upload adds those of its files.";
  return { element: card.element, load: () => card.showTable({ ...table, none, items: Object.entries(settings.prefixes) }) };
}

async function askForPrefix(known = undefined) {
  const isNew = known === undefined;
  const name = textInput("name", { value: known, readonly: !isNew, autofocus: isNew, placeholder: "ex" });
  const namespace = textInput("namespace", { value: !isNew && settings.prefixes[known], required: true, autofocus: !isNew });
  const nameOf = () => name.value.trim().replace(/:$/, "");

  const replaced = html("p", { class: "muted" });
  const drawReplaced = () => {
    const exists = Object.hasOwn(settings.prefixes, nameOf());
    fill(replaced, exists && `This replaces <${settings.prefixes[nameOf()]}>. To undo it, enter that namespace again.`);
  };
  name.addEventListener("input", drawReplaced);
  drawReplaced();

  const content = [field("Name", name), field("Namespace", namespace, "An IRI such as https://example.org/"), replaced];
  const set = () => setSetting(`prefix.${nameOf()}`, namespace.value.trim());
  if (await askUntilDone(isNew ? "Add a prefix" : "Change a prefix", content, { yes: "Save" }, set)) dataChanged();
}

async function askToRemovePrefix(name, namespace) {
  const words = {
    title: `Remove the prefix ${name}:?`,
    effect: "No fact changes, but the page, the command line and exports no longer use it.",
    undo: `To undo this, add it again with the namespace <${namespace}>.`,
    verb: "Remove",
  };
  if (await confirmLoss(words, () => unsetSetting(`prefix.${name}`))) dataChanged();
}

export function contextsCard() {
  const card = new AdminCard("contexts", "JSON-LD contexts", html("button", { id: "add-context", onclick: askForContext }, "Add"));
  const cellsOf = ([url, text]) => [
    html("td", {}, url),
    html("td", { class: "count" }, bytes(new Blob([text]).size)),
    actionsCell(url, { Remove: () => askToRemoveContext(url) }),
  ];
  const table = { columns: ["URL", "Size", ""], textOf: ([url]) => url, cellsOf };
  const none = "There is none. Beam fetches no contexts, so store those that your files name. That of schema.org is built in.";
  const draw = async (signal) => card.showTable({ ...table, none, items: Object.entries(await get("api/contexts", signal)) });
  return { element: card.element, load: (signal) => card.attempt(() => draw(signal), signal) };
}

async function askForContext() {
  const url = textInput("url", { required: true, autofocus: true, placeholder: "https://example.org/context.jsonld" });
  const file = html("input", { type: "file", name: "file", required: true });
  const content = [field("URL", url, "As the files name it. A stored context of this URL is replaced."), field("File", file)];
  const set = () => setContext(url.value.trim(), file.files[0]);
  if (await askUntilDone("Add a context", content, { yes: "Save" }, set)) dataChanged();
}

async function askToRemoveContext(url) {
  const history = html("a", { href: historyLink({ graph: SETTINGS_GRAPH }) }, "history of the settings");
  const words = {
    title: "Remove this context?",
    effect: `No fact changes, but uploads that name ${url} are refused from now on.`,
    undo: ["To undo this, add it again, or revert the change in the ", history, "."],
    verb: "Remove",
  };
  if (await confirmLoss(words, () => unsetSetting(`context.${url}`))) dataChanged();
}
