/**
 * Executes an action at most once, even when other processes use the same key.
 *
 * Each attempt takes a random nonce lane. If another transaction wins the nonce, the action is signed again, but only
 * after a checkpoint proves that the first attempt has not executed and no longer can. A rejection is no such proof:
 * the validator that sent it still has the signed transaction.
 */

import { equalBytes } from "@noble/curves/utils.js";
import { blake3 } from "@noble/hashes/blake3.js";
import { randomBytes } from "@noble/hashes/utils.js";
import { base64, hex } from "@scure/base";
import { parseAccount } from "./addresses.js";
import { decode, derive } from "./codec.js";
import { WmallError, asError, check } from "./errors.js";
import type { Body, CertifiedCheckpoint, Checkpoint, Unsigned } from "./generated.js";
import type { Key } from "./keys.js";
import { listRoot } from "./merkle.js";
import { Lagging, PAUSE_MS, Witnesses, type Network, type Peer } from "./network.js";
import { readValue, stateKey } from "./reader.js";
import { distinct, encodeTransaction, executed, transactionId, type Executed } from "./receipts.js";
import { QUICK_CALL_MS, sleep, type Validator } from "./rpc.js";

const VALID_MS = 120_000;
const MAX_VALID_MS = 86_400_000;
const MAX_TRANSACTION = 66 << 10;
const FAILOVER_MS = 15_000;
const WAIT_MS = 1000;
const BLOCK_PAGE = 16;
/** The last of the 16 lanes is reserved for the validators' system transactions. */
const LANES = 15;
const SLOTS = 1 << 16;
const slotKey = randomBytes(32);
let counter = 0;

/**
 * Returns the remainder of the next expiry time. It gives equal payments different ids. A secret permutation hides the
 * counter, which would link the accounts of one process.
 */
export function nextSlot(): number {
  let slot = counter++ % SLOTS;
  for (let round = 0; round < 10; round++) {
    const right = slot & 0xff;
    const [mask] = blake3(Uint8Array.of(round, right), { key: slotKey });
    slot = (right << 8) | ((slot >> 8) ^ mask);
  }
  return slot;
}

interface Attempt {
  unsigned: Unsigned;
  encoded: string;
  id: string;
  /** A checkpoint that existed before the transaction did. Not verified yet. */
  anchor: CertifiedCheckpoint | null;
}

/** The keys that sign besides the sender's. */
export interface Signers {
  /** Pays the fee, and lends its permit or allowance. */
  sponsor?: Key;
  /** Agrees to be debited, as the other party of a swap does. */
  cosigner?: Key;
}

/** An action with its keys. The first key is the sender's. */
export interface Request {
  keys: Key[];
  payer: string | null;
  body: Body;
}

export function request(key: Key, body: Body, { sponsor, cosigner }: Signers): Request {
  const payer = sponsor?.address === key.address ? undefined : sponsor;
  return { keys: [key, payer, cosigner].filter((signer) => signer !== undefined), payer: payer?.address ?? null, body };
}

/** Returns the transaction without its nonce and expiry time, and the result code that it would have now. */
export async function estimate(validator: Validator, chain: Uint8Array, { keys, payer, body }: Request): Promise<[Unsigned, number]> {
  const parties = { sender: keys[0].address, fee_payer: payer, signatures: distinct(keys).length };
  const unsigned: Unsigned = { version: 1, chain, ...parties, lane: 0, nonce: 0n, valid_until_ms: 0n, max_fee: 0n, body };
  // A validator simulates with a sponsor only if that has signed. The draft has expired, so it cannot execute.
  const draft = encodeTransaction(unsigned, keys, { draft: payer === null });
  if (draft.length > MAX_TRANSACTION) {
    throw new WmallError("usage", `the transaction has ${draft.length} bytes, but the limit is ${MAX_TRANSACTION}`);
  }
  const { fee_text, code } = await validator.call("estimate", [base64.encode(draft)]);
  return [{ ...unsigned, max_fee: BigInt.asUintN(64, 2n * BigInt(fee_text)) }, code];
}

async function prepare({ validator, status }: Peer, { chain, transport }: Network, wanted: Request): Promise<Attempt> {
  const { keys } = wanted;
  const latest = await validator.call("checkpoint", [null]).catch(() => null);
  const anchor = latest ? decode("CertifiedCheckpoint", base64.decode(latest)) : null;
  const lane = randomBytes(1)[0] % LANES;
  const now = transport.now();
  const nonce = (await validator.call("account", [keys[0].address, null])).nonces[lane];
  check(Number.isSafeInteger(nonce) && nonce >= 0, "the nonce is out of range");
  const earliest = Math.min(Math.max(now, status.block_time_ms), now + MAX_VALID_MS) + VALID_MS;
  const valid_until_ms = BigInt(earliest + ((nextSlot() + SLOTS - (earliest % SLOTS)) % SLOTS));
  const unsigned = { ...(await estimate(validator, chain, wanted))[0], lane, nonce: BigInt(nonce), valid_until_ms };
  return { unsigned, encoded: base64.encode(encodeTransaction(unsigned, keys)), id: transactionId(unsigned), anchor };
}

/** Whether no block from `first` up to the verified checkpoint `last` has a receipt with this id. */
async function isAbsent({ validator }: Peer, id: string, first: number, last: Checkpoint): Promise<boolean> {
  let [height, expected] = [Number(last.sequence), last.block];
  while (height >= first) {
    const count = Math.min(BLOCK_PAGE, height - first + 1);
    const blocks = await validator.call("blocks", [height + 1 - count, count]);
    check(blocks.length === count, "the validator returned fewer blocks than requested");
    for (const block of blocks.toReversed()) {
      const [encoded, ids] = [base64.decode(block.header), block.transactions.map((id) => hex.decode(id))];
      const header = decode("Header", encoded);
      const isListed = ids.length === header.count && equalBytes(listRoot(ids), header.transactions);
      check(equalBytes(derive("block", encoded), expected) && isListed, `block ${height} is not part of the chain`);
      if (ids.some((listed) => hex.encode(listed) === id)) return false;
      [height, expected] = [height - 1, header.parent];
    }
  }
  return true;
}

/** Whether it is proven that the attempt has not executed and never will. */
async function isVoid(peer: Peer, { unsigned, id, anchor }: Attempt): Promise<boolean> {
  const [account, checkpoint] = await readValue(peer, stateKey(parseAccount(unsigned.sender)));
  if ((account ? decode("Account", account).nonces[unsigned.lane] : 0n) <= unsigned.nonce) {
    return checkpoint.time > unsigned.valid_until_ms;
  }
  if (!anchor) return isAbsent(peer, id, 1, checkpoint);
  peer.light.checkSignatures(anchor);
  // Retired validators could sign an anchor beyond the end of their epoch, and hide later blocks.
  const end = peer.light.ends.at(Number(anchor.checkpoint.epoch)) ?? anchor.checkpoint;
  return isAbsent(peer, id, Math.min(Number(anchor.checkpoint.sequence), Number(end.sequence)) + 1, checkpoint);
}

/** Returns the proven receipt, or null if the attempt is void. Throws if it learns neither in time. */
async function awaitOutcome(peer: Peer, attempt: Attempt, until: number): Promise<Executed | null> {
  while (performance.now() < until) {
    try {
      const waitMs = Math.max(0, Math.floor(Math.min(WAIT_MS, until - performance.now())));
      const view = await peer.validator.call("wait", [attempt.id, "final", waitMs], waitMs + QUICK_CALL_MS);
      const { receipt, header, index } = await peer.receipt(view.proof, attempt.id);
      const place = { height: Number(header.sequence), position: index };
      return executed(receipt, place, Number(header.time), attempt.unsigned);
    } catch (thrown) {
      if (!["timeout", "not_found"].includes(asError(thrown).code)) throw thrown;
    }
    if (await isVoid(peer, attempt).catch(() => false)) return null;
    await sleep(PAUSE_MS);
  }
  throw new WmallError("timeout", "the validator has not proven the transaction");
}

/** Sends one attempt to the validators in turn. */
class Delivery {
  /** Whether a validator has accepted the transaction, or may have. */
  private isTaken = false;
  private isBusy = false;
  private readonly rejecting = new Witnesses();
  private readonly declining = new Witnesses();

  constructor(private readonly attempt: Attempt) {}

  private decline(peer: Peer, reason: string, isTemporary: boolean): void {
    this.declining.add(peer, new WmallError("refused", reason));
    if (isTemporary) this.isBusy = true;
    else this.rejecting.add(peer, new WmallError("refused", reason));
  }

  private async submit(peer: Peer): Promise<void> {
    try {
      const [{ refused, code, retry_after_ms }] = await peer.validator.call("submit", [[this.attempt.encoded]]);
      // A used nonce needs the proof that lets the action be signed again.
      if (refused === null || code === "nonce_used") this.isTaken = true;
      else this.decline(peer, String(refused), retry_after_ms !== null);
    } catch (thrown) {
      const error = asError(thrown);
      if (error.code === "refused") return this.decline(peer, error.message, true);
      // Perhaps only the response was lost.
      if (error.code !== "denied") this.isTaken = true;
      throw error;
    }
  }

  private failure(last: WmallError): WmallError {
    const { id, unsigned } = this.attempt;
    const failure = this.isTaken
      ? new WmallError("timeout", `transaction ${id} is not final yet, and may still execute`)
      : (this.rejecting.error() ?? this.declining.error() ?? last);
    if (!this.isTaken && failure.code !== "unconfirmed") return failure;
    return Object.assign(failure, { transaction: id, inDoubtUntilMs: Number(unsigned.valid_until_ms) });
  }

  /** Returns the proven receipt, or null if the attempt is void. */
  async run(network: Network, home: number, deadline: number): Promise<Executed | null> {
    const count = network.validators.length;
    let last = new WmallError("timeout", "the time was over before sending");
    for (let [tries, waits] = [0, 0]; ; tries++) {
      const isRoundOver = tries > 0 && tries % count === 0;
      const isRejected = this.rejecting.suffice || (isRoundOver && !this.isBusy);
      if (performance.now() >= deadline || (isRejected && !this.isTaken)) throw this.failure(last);
      if (isRoundOver) this.isBusy = false;
      try {
        const peer = await network.dial(home + tries);
        // A node that has just lost its seat can no longer relay, so followers come last.
        if ((peer.isBehind && tries < count) || (peer.status.seat === null && tries + 1 < count)) {
          this.isBusy = true;
          throw new Lagging(peer.validator, peer.isBehind ? undefined : "has no seat");
        }
        await this.submit(peer);
        if (this.isTaken) {
          const until = Math.min(deadline, performance.now() + FAILOVER_MS * 2 ** Math.min(waits++, 4));
          return await awaitOutcome(peer, this.attempt, until);
        }
      } catch (thrown) {
        last = asError(thrown);
      }
      if (this.isTaken || this.isBusy) await sleep(PAUSE_MS);
    }
  }
}

/** Signs and sends an action. */
export async function execute(network: Network, wanted: Request, timeoutMs: number): Promise<Executed> {
  const [deadline, [home]] = [performance.now() + timeoutMs, parseAccount(wanted.keys[0].address)];
  do {
    const attempt = await network.inquire((peer) => prepare(peer, network, wanted), network.responsive(home));
    const outcome = await new Delivery(attempt).run(network, network.responsive(home), deadline);
    if (outcome) return outcome;
  } while (performance.now() < deadline);
  throw new WmallError("refused", "not executed: other transactions of this account kept taking its nonce");
}
