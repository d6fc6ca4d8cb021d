// A contract for the tests and the benchmark. Each method runs into a limit.

import { argument, caller, decimal, emit, get, output, pay, set } from "../assembly/wmall";

function depth(level: i32): i32 {
  return depth(level + 1) ^ depth(level + 2);
}

export function spin(): void {
  set("spun", "yes");
  for (;;);
}

export function recurse(): void {
  store<i32>(0, depth(0));
}

export function grow(): void {
  for (;;) memory.grow(1);
}

export function fill(): void {
  memory.grow(60);
  for (;;) memory.copy(0, 30 << 16, 30 << 16);
}

export function divide(): void {
  for (let value: u64 = 1; ; value++) store<u64>(0, u64.MAX_VALUE / (u64.MAX_VALUE / (u64.MAX_VALUE / value)));
}

export function read(): void {
  for (let key: u64 = 0; ; key++) get(decimal(key));
}

export function identify(): void {
  for (;;) caller();
}

/** Adds nearly as many keys as the largest limit allows. */
export function write(): void {
  const prefix = argument("prefix");
  for (let key: u64 = 0; key < 1100; key++) set(prefix + decimal(key), "1");
}

export function overdraw(): void {
  pay(argument("to"), "POINT", 1);
}

export function escape(): void {
  emit("clear", "\x1b[2J");
}

export function peek(): void {
  output(get(argument("key")));
}
