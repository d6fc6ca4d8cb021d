// Compiles all contracts into a directory: `node build.mjs DIRECTORY`. build/ is committed, so that Cargo needs no Node.

import assert from "node:assert/strict";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { basename, resolve } from "node:path";

import asc from "assemblyscript/asc";
import solc from "solc";

const out = resolve(process.argv[2]);
mkdirSync(out, { recursive: true });
process.chdir(import.meta.dirname);

// The examples get the options of a new project.
const options = JSON.parse(readFileSync("template.json", "utf8")).scripts.build.split(" ").slice(4);
for (const name of ["assembly/stamp-card", "assembly/joint-promotion", "assembly/ranked-choice", "test/misbehave"]) {
  const { error, stderr } = await asc.main([`${name}.ts`, "-o", `${out}/${basename(name)}.wasm`, ...options]);
  assert(!error, stderr.toString());
}

const files = ["solidity/Token.sol", "solidity/Vault.sol", "test/Coin.sol"];
const input = {
  language: "Solidity",
  sources: Object.fromEntries(files.map((file) => [file, { content: readFileSync(file, "utf8") }])),
  settings: {
    evmVersion: "cancun",
    optimizer: { enabled: true, runs: 1000 },
    metadata: { appendCBOR: false },
    outputSelection: { "*": { "*": ["abi", "evm.bytecode.object"] } },
  },
};
const find = (/** @type {string} */ path) => ({ contents: readFileSync(path.replace(/^@/, "node_modules/@"), "utf8") });
const { errors = [], contracts } = JSON.parse(solc.compile(JSON.stringify(input), { import: find }));
for (const { severity, formattedMessage } of errors) assert(severity !== "error", formattedMessage);
for (const file of files) {
  const name = basename(file, ".sol");
  writeFileSync(`${out}/${name}.bin`, Buffer.from(contracts[file][name].evm.bytecode.object, "hex"));
  writeFileSync(`${out}/${name}.abi.json`, JSON.stringify(contracts[file][name].abi) + "\n");
}
