// Makes assets/codemirror.js and assets/dagre.js, so that a build of Beam needs no npm. In an empty directory:
//
//     npm install --before 2027-01-05 --ignore-scripts esbuild@0.28 @dagrejs/dagre@3 \
//         @codemirror/{state,view,commands,autocomplete,language,lint}@6
//     node PATH/make-libraries.mjs
//
// The date pins all versions. Each file has only what the page imports, and begins with the licenses of its packages.

import { readFileSync, readdirSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";

const EXPORTS = {
  "codemirror.js": {
    "@codemirror/state": "EditorState Prec",
    "@codemirror/view": "Decoration EditorView ViewPlugin keymap lineNumbers",
    "@codemirror/commands": "defaultKeymap history historyKeymap isolateHistory",
    "@codemirror/autocomplete":
      "acceptCompletion autocompletion closeBrackets closeBracketsKeymap pickedCompletion selectedCompletionIndex startCompletion",
    "@codemirror/language": "bracketMatching indentOnInput indentService",
    "@codemirror/lint": "setDiagnostics",
  },
  "dagre.js": { "@dagrejs/dagre": "Graph layout" },
};

const { buildSync } = createRequire(join(process.cwd(), "package.json"))("esbuild");

function bundle(packages) {
  const exportOf = ([name, items]) => `export { ${items.replaceAll(" ", ", ")} } from "${name}";`;
  const stdin = { contents: Object.entries(packages).map(exportOf).join("\n"), resolveDir: process.cwd() };
  const options = { bundle: true, format: "esm", minify: true, legalComments: "none", metafile: true, write: false };
  const { outputFiles, metafile } = buildSync({ stdin, ...options });

  const folders = Object.keys(metafile.inputs).flatMap((path) => /^node_modules\/(@[^/]+\/)?[^/]+/.exec(path)?.[0] ?? []);
  return { code: outputFiles[0].text, folders };
}

/** A package may come with its dependencies built in. */
function withDependencies(folders) {
  const all = new Set(folders);
  for (const folder of all) {
    for (const name of Object.keys(manifestOf(folder).dependencies ?? {})) all.add(`node_modules/${name}`);
  }
  return [...all].sort();
}

function manifestOf(folder) {
  return JSON.parse(readFileSync(join(folder, "package.json"), "utf8"));
}

function licenseOf(folder) {
  const file = readdirSync(folder).find((name) => /^licen[cs]e/i.test(name));
  return readFileSync(join(folder, file), "utf8").trim();
}

function notices(folders) {
  const title = ({ name, version }) => `${name} ${version}`;
  const notice = ([license, same]) => `${same.map(manifestOf).map(title).join("\n")}\n\n${license}`;
  const licenses = withDependencies(folders).map((folder) => [licenseOf(folder), folder]);
  const texts = [...new Set(licenses.map(([license]) => license))];
  const foldersWith = (text) => licenses.filter(([license]) => license === text).map(([, folder]) => folder);
  return texts.map((text) => notice([text, foldersWith(text)])).join("\n\n");
}

for (const [file, packages] of Object.entries(EXPORTS)) {
  const { code, folders } = bundle(packages);
  const heading = `Made by make-libraries.mjs from these packages. Do not edit it.\n\n${notices(folders)}`;
  const comment = heading.split(/\r?\n/).map((line) => `// ${line}`.trimEnd());
  writeFileSync(new URL(`assets/${file}`, import.meta.url), `${comment.join("\n")}\n\n${code}`);
}
