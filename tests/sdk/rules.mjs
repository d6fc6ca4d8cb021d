// Checks the TypeScript SDK against the rules that all SDKs share.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import * as own from "./node_modules/wmall/dist/rules.js";

const rules = JSON.parse(readFileSync("rules.json", "utf8"));
for (const [name, value] of Object.entries(rules)) if (typeof value === "number") assert.equal(own[name.toUpperCase()], value, name);
for (const [quote, lowest] of rules.lowest_proceeds) assert.equal(own.lowestProceeds(BigInt(quote)), BigInt(lowest));
for (const [units, bps, fee] of rules.withdrawal_fees) assert.equal(own.withdrawalFee(BigInt(units), BigInt(bps)), BigInt(fee));
for (const [typed, canonical] of rules.members) assert.equal(own.canonicalMember(typed), canonical);
