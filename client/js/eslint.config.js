// Lint rules for the SDK, and for the tests in tests/sdk and tests/browser.
import js from "@eslint/js";
import typescript from "typescript-eslint";

const names = ["console", "process", "fetch", "URL", "Buffer", "AbortController", "setTimeout", "document", "WebAssembly"];

export default [
  { ignores: ["**/dist/"] },
  js.configs.recommended,
  ...typescript.configs.recommended,
  { files: ["**/*.mjs"], languageOptions: { globals: Object.fromEntries(names.map((name) => [name, "readonly"])) } },
];
