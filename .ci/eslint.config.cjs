// ESLint's configuration for .ci/lint. It is CommonJS because only `require` searches NODE_PATH.
const js = require("@eslint/js");
const globals = require("globals");

const PAGE = "node/roles/gateway/src/page/assets/**";

module.exports = [
  // These are libraries, which node/roles/gateway/src/page/make-libraries.mjs has bundled.
  { ignores: ["node/roles/gateway/src/page/assets/{codemirror,dagre}.js"] },
  // The second pattern matches scripts without an extension.
  { files: ["**/*.{js,mjs,cjs}", "**/!(*.*)"], ...js.configs.recommended },
  { files: [PAGE], languageOptions: { globals: globals.browser } },
  { ignores: [PAGE], languageOptions: { globals: globals.nodeBuiltin } },
  // These scripts run in Node.js, and send functions to the browser.
  { files: ["tests/browser/**", "tests/clients/**", "bench/completion.mjs"], languageOptions: { globals: globals.browser } },
];
