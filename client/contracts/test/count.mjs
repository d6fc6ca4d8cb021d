// Runs instrumented modules on Node's engine, and prints for each whether it returned and the steps that it counted.
// A module that returns must leave the same memory as its original.

import assert from "node:assert/strict";
import { json } from "node:stream/consumers";

const { limit, input, modules } = await json(process.stdin);

function instantiate(code) {
  const memory = () => Buffer.from((exports.memory ?? exports["host.memory"]).buffer);
  const host = { input: () => input.length, response: (start) => memory().write(input, start), output() {}, fail() {} };
  const { exports } = new WebAssembly.Instance(new WebAssembly.Module(Uint8Array.from(code)), { host });
  return { exports, memory };
}

function count([original, instrumented]) {
  const { exports, memory } = instantiate(instrumented);
  const steps = () => limit - Number(exports["host.steps"].value);
  exports["host.steps"].value = BigInt(limit);
  try {
    exports["host.start"]?.();
    exports.tally();
  } catch (error) {
    assert(error instanceof WebAssembly.RuntimeError, error);
    return [false, steps()];
  }
  const plain = instantiate(original);
  plain.exports.tally();
  assert(plain.memory().equals(memory()));
  return [true, steps()];
}

console.log(JSON.stringify(modules.map(count)));
