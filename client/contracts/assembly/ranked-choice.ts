// A voting script: instant runoff. A ballot ranks some of the options, such as "3,1". The weakest option drops out, and
// its ballots move to their next choice, until one is left. In a tie the lowest number drops out, so the first option,
// which passes the proposal, never wins by a tie.

import { argument, check, decimal, hasArgument, integer, output } from "./wmall";

const RULE = "a ballot is a list of different option numbers, such as 2,1";

class Ballot {
  weight: u64 = 0;
  /** The remaining choices, counted from 0, in four bits each. */
  choices: u64 = 0;
  count: u64 = 0;
  /** The next ballot of the same pile. */
  next: Ballot | null = null;
}

function parse(text: string, start: i32, options: i32): Ballot {
  const parsed = new Ballot();
  let seen = 0;
  // Each pass of a loop pays for all its branches, so the inner loops are kept small. The end reads as -1.
  for (let i = start, letter = 0; letter != -1; ) {
    let option = 0;
    while ((letter = inline.always(text.charCodeAt(i++))) == 32);
    for (; <u32>(letter - 48) < 10 && option <= options; letter = inline.always(text.charCodeAt(i++))) {
      option = option * 10 + letter - 48;
    }
    // 0xff0c is the comma of Chinese keyboards.
    const isEnd = letter == 44 || letter == 0xff0c || letter == -1;
    if (!isEnd || option < 1 || option > options || seen & (1 << option)) check(false, RULE);
    seen |= 1 << option;
    parsed.choices |= <u64>(option - 1) << (4 * parsed.count++);
  }
  return parsed;
}

const piles = new StaticArray<Ballot | null>(16);
const totals = new StaticArray<u64>(16);
/** A bit for each option that has dropped out. */
let dropped = 0;

function place(one: Ballot): void {
  for (; one.count > 0 && dropped & (1 << <i32>(one.choices & 15)); one.count--) one.choices >>= 4;
  if (one.count == 0) return;
  const option = <i32>(one.choices & 15);
  one.next = piles[option];
  piles[option] = one;
  totals[option] += one.weight;
}

/** Arguments: the number of options, and a ballot. */
export function ballot(): void {
  const options = <i32>integer(argument("options"));
  parse(argument("ballot"), 0, options);
}

/** Arguments: the number of options, and "WEIGHT BALLOT" for each voter. Returns the winner, or 0 without a vote. */
export function tally(): void {
  const options = <i32>integer(argument("options"));
  while (hasArgument()) {
    const text = argument("ballot");
    let space = 0;
    while (text.charCodeAt(space) > 32) space++;
    const one = parse(text, space + 1, options);
    one.weight = integer(text.substring(0, space));
    place(one);
  }
  let weakest = 0;
  for (let round = 0; round < options; round++) {
    weakest = ctz(~dropped);
    for (let option = weakest; option < options; option++) {
      if (!(dropped & (1 << option)) && totals[option] < totals[weakest]) weakest = option;
    }
    dropped |= 1 << weakest;
    for (let one = piles[weakest]; one; ) {
      const next = one.next;
      place(one);
      one = next;
    }
  }
  output(decimal(totals[weakest] > 0 ? weakest + 1 : 0));
}
