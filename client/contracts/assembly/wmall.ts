// The library for Wmall contracts. Accounts are addresses, assets are symbols, and amounts are in the smallest unit.
// A function that fails ends the call, and the ledger then undoes all of it.

import * as host from "./host";

const MAX_REQUEST = 2048;
// A UTF-16 code unit takes up to three bytes.
const REQUEST = memory.data(3 * MAX_REQUEST);

function write(text: string): i32 {
  if (text.length > MAX_REQUEST) unreachable();
  return <i32>String.UTF8.encodeUnsafe(changetype<usize>(text), text.length, REQUEST);
}

function receive(length: i32): usize {
  const start = heap.alloc(length);
  host.response(start, length);
  return start;
}

// The general decoder costs four times as many steps, so ASCII has its own loop.
function decode(start: usize, length: usize): string {
  const text = __new(length << 1, idof<string>());
  for (let i: usize = 0; i < length; i++) {
    const byte = load<u8>(start + i);
    if (byte > 127) return String.UTF8.decodeUnsafe(start, length);
    store<u16>(text + (i << 1), byte);
  }
  return changetype<string>(text);
}

function read(length: i32): string {
  return decode(receive(length), length);
}

function pair(first: string, second: string): string {
  return first + "\0" + second;
}

// The bytes of the arguments that have not been read.
let next: usize = 0;
let end: usize = 0;

/** Whether the call has another argument. */
export function hasArgument(): bool {
  if (next == 0) {
    const length = host.input(0, 0);
    next = receive(length);
    end = next + length;
  }
  return next < end;
}

/** Returns the next argument, or rejects the call. `name` is for the error message. */
export function argument(name: string): string {
  if (!hasArgument()) check(false, "missing argument: " + name);
  const start = next;
  while (next < end && load<u8>(next) != 0) next++;
  return decode(start, next++ - start);
}

/** Rejects the call unless the condition holds. */
export function check(condition: bool, reason: string): void {
  if (!condition) host.fail(REQUEST, write(reason));
}

/** Parses a whole number, or rejects the call. An empty text is 0. `parseInt` cannot be used, as it returns a float. */
export function integer(digits: string): u64 {
  let value: u64 = 0;
  for (let i = 0; i < digits.length; i++) {
    const digit = <u64>(digits.charCodeAt(i) - 48);
    if (digit > 9 || value > (u64.MAX_VALUE - digit) / 10) check(false, "not a whole number: " + digits);
    value = value * 10 + digit;
  }
  return value;
}

/** Writes a whole number, with less code than `toString`. */
export function decimal(value: u64): string {
  return (value < 10 ? "" : decimal(value / 10)) + String.fromCharCode(48 + <i32>(value % 10));
}

/** Sets the result of the call. */
export function output(text: string): void {
  host.output(REQUEST, write(text));
}

/** Returns the account that sent the transaction. */
export function caller(): string {
  return read(host.caller(0, 0));
}

/** Returns the member that deployed the contract. */
export function owner(): string {
  return read(host.owner(0, 0));
}

/** Returns an address in the form that `caller` has, or rejects the call. Without one, returns the contract's own. */
export function address(text: string = ""): string {
  return read(host.address(REQUEST, write(text)));
}

/** Returns the block's time in milliseconds since the Unix epoch. */
export function time(): u64 {
  return integer(read(host.time(0, 0)));
}

/** Returns the amount of an asset that is attached to the call. A call fails if its funds are never asked for. */
export function funds(symbol: string): u64 {
  return integer(read(host.funds(REQUEST, write(symbol))));
}

/** Returns the contract's balance, including the attached funds. */
export function balance(symbol: string): u64 {
  return integer(read(host.balance(REQUEST, write(symbol))));
}

/** Returns the value of a key, or an empty text. */
export function get(key: string): string {
  return read(host.get(REQUEST, write(key)));
}

/** Stores a value. An empty one deletes the key. An account can prove a key that has its address between slashes. */
export function set(key: string, value: string): void {
  host.set(REQUEST, write(pair(key, value)));
}

/** Pays from the contract's account. */
export function pay(to: string, symbol: string, units: u64): void {
  host.pay(REQUEST, write(pair(pair(to, symbol), decimal(units))));
}

/** Awards the points of a merchant that has the contract as a till. A reference of up to 100 bytes counts once. */
export function award(merchant: string, customer: string, units: u64, reference: string): void {
  host.award(REQUEST, write(pair(pair(merchant, customer), pair(decimal(units), reference))));
}

/** Adds an event to the transaction's receipt. */
export function emit(topic: string, text: string): void {
  host.emit(REQUEST, write(pair(topic, text)));
}
