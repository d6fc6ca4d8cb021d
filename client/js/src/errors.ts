/** A failed call. `code` is the code that the command line reports for the same failure. */
export class WmallError extends Error {
  override name = "WmallError";
  /** Id of the transaction, if it has failed on the chain or is in doubt. */
  transaction?: string;
  /** Result code in the receipt of a failed transaction. */
  result?: number;
  /** Name of that result code, such as `insufficient_balance`. */
  resultName?: string;
  /** What to try after that result. */
  hint?: string;
  /** If set, `transaction` may still execute until this block time. */
  inDoubtUntilMs?: number;

  constructor(readonly code: string, message: string) {
    super(message);
  }
}

/** Throws `corrupt` unless a condition holds. */
export function check(holds: unknown, otherwise: string): asserts holds {
  if (!holds) throw new WmallError("corrupt", `cannot verify a validator's response: ${otherwise}`);
}

/** Converts what the handling of a validator's response has thrown. A wrong shape counts as `corrupt`. */
export function asError(thrown: unknown): WmallError {
  if (thrown instanceof WmallError) return thrown;
  return new WmallError("corrupt", `a validator's response is malformed: ${String(thrown)}`);
}
