/** Records an entry for a member number that can have two spellings. */

import { equalBytes } from "@noble/curves/utils.js";
import type { WmallError } from "./errors.js";
import type { MemberSecret } from "./keys.js";
import type { Executed } from "./receipts.js";
import { bareMember, canonicalMember } from "./rules.js";

export const canonicalId = (number: string, secret: MemberSecret): Uint8Array =>
  secret.exactMember(canonicalMember(bareMember(number)));

/** Records an entry for the card `id`. If the entry is a retry, its first attempt may have used the other spelling. */
export async function recordForMember(
  id: Uint8Array,
  number: string,
  secret: MemberSecret,
  record: (member: Uint8Array) => Promise<Executed>,
): Promise<Executed> {
  try {
    return await record(id);
  } catch (error) {
    const spellings = [secret.member(number), canonicalId(number, secret)];
    const other = spellings.find((spelling) => !equalBytes(spelling, id));
    if (!other || (error as WmallError).resultName !== "entry_conflict") throw error;
    return record(other);
  }
}
