/** Fails over between validators. A negative response has no proof, so it needs F + 1 of them. */

import { base64, hex } from "@scure/base";
import { parseId } from "./addresses.js";
import { decode } from "./codec.js";
import { WmallError, asError, check } from "./errors.js";
import type { Checkpoint, FinalReceipt } from "./generated.js";
import { LightClient } from "./light.js";
import { DIRECT, QUICK_CALL_MS, Validator, sleep, type Status } from "./rpc.js";

export const PAUSE_MS = 200;
const BEHIND = ["", "negotiating", "updating", "diverged", "forked"];

/** The validator lacks state that the client has already seen. */
export class Lagging extends WmallError {
  constructor({ address }: Validator, why = "is lagging behind the other validators") {
    super("unreachable", `${address} ${why}`);
  }
}

/** A validator that has just reported its status. */
export class Peer {
  constructor(
    readonly validator: Validator,
    readonly status: Status,
    readonly light: LightClient,
    /** The highest checkpoint that the client had verified by then. */
    private readonly minHeight: bigint,
  ) {}

  /** Whether the node reports that it lacks the current state, or is a follower that reaches no validator. */
  get isBehind(): boolean {
    return BEHIND.includes(this.status.state) || (this.status.seat === null && this.status.connected === 0);
  }

  /** Returns the validator for a read without a proof, which must not go back in time either. */
  get current(): Validator {
    if (this.status.final_height < this.minHeight) throw new Lagging(this.validator);
    return this.validator;
  }

  /** Verifies the ends of all epochs before `epoch`. */
  async follow(epoch: number | bigint): Promise<void> {
    const { ends } = this.light;
    for (let ended = ends.length; ended < epoch; ended = ends.length) {
      const end = decode("CertifiedCheckpoint", base64.decode(await this.validator.call("checkpoint", [ended])));
      // A concurrent call may have followed the chain further.
      if (ends.length === ended) this.light.accept(end);
      check(ends.length > ended, `the checkpoint is not the last one of epoch ${ended}`);
    }
  }

  /** Verifies a checkpoint for a read of the state, which must not go back in time. */
  async checkpoint(encoded: string): Promise<Checkpoint> {
    const certified = decode("CertifiedCheckpoint", base64.decode(encoded));
    await this.follow(certified.checkpoint.epoch);
    if (certified.checkpoint.sequence < this.minHeight) throw new Lagging(this.validator);
    return this.light.accept(certified);
  }

  /** Verifies the proof of a transaction's receipt. */
  async receipt(encoded: string, transaction: string): Promise<FinalReceipt> {
    const proof = decode("FinalReceipt", base64.decode(encoded));
    await this.follow(proof.checkpoint.checkpoint.epoch);
    this.light.checkReceipt(proof, transaction);
    return proof;
  }
}

/** The validators that have given one kind of negative response. */
export class Witnesses {
  suffice = false;
  private readonly keys = new Map<string, string>();
  private last?: WmallError;

  /** Counts a validator once, unless it is a follower or lags behind. */
  add({ validator, status, light, isBehind }: Peer, response: WmallError): void {
    this.last = response;
    if (status.seat !== null && !isBehind && status.epoch >= light.ends.length) {
      this.keys.set(validator.address, status.key);
    }
    this.suffice = new Set(this.keys.values()).size > light.faults;
  }

  /** Returns the response if enough validators agree, and otherwise an `unconfirmed` error that quotes it. */
  error(): WmallError | undefined {
    if (this.suffice || !this.last) return this.last;
    return new WmallError("unconfirmed", `${this.last.message} (too few validators confirmed this; list more of them)`);
  }
}

/** The validators of one chain. */
export class Network {
  readonly validators: Validator[];
  readonly chain: Uint8Array;
  private light?: LightClient;
  private preferred = 0;
  private readonly silentUntil = new Map<Validator, number>();

  constructor(validators: string[], chainId: string, token: string | undefined, readonly transport = DIRECT) {
    if (!Array.isArray(validators) || validators.length === 0) {
      throw new WmallError("bad_config", "pass a list of the validators' RPC addresses");
    }
    this.validators = validators.map((address) => new Validator(address, token, transport));
    this.chain = parseId(chainId);
  }

  /** Returns the first index from `first` on whose validator has not failed to respond in the last 30 s. */
  responsive(first: number): number {
    const count = this.validators.length;
    for (let index = first; index < first + count; index++) {
      if ((this.silentUntil.get(this.validators[index % count]) ?? 0) <= performance.now()) return index;
    }
    return first;
  }

  /** Fetches a validator's status, and verifies the epochs up to its own. */
  async dial(index: number): Promise<Peer> {
    const [validator, height] = [this.validators[index % this.validators.length], this.light?.height ?? 0n];
    const status = await validator.call("status", []).catch((error: unknown) => {
      this.silentUntil.set(validator, performance.now() + 30_000);
      throw error;
    });
    if (status.chain !== hex.encode(this.chain)) {
      throw new WmallError("bad_config", `${validator.address} runs another chain, ${status.chain}`);
    }
    check(Number.isSafeInteger(status.block_time_ms), "the block time is not a number");
    if (!this.light) {
      const light = new LightClient(this.chain, base64.decode(await validator.call("genesis", [], 6 * QUICK_CALL_MS)));
      this.light ??= light;
    }
    const peer = new Peer(validator, status, this.light, height);
    // A validator that cannot prove its epoch adds nothing to what the client knows.
    await peer.follow(status.epoch).catch(() => undefined);
    return peer;
  }

  /** Returns the first successful response to a request. Waits briefly for validators that lag. */
  async inquire<T>(request: (peer: Peer) => Promise<T>, first = this.preferred): Promise<T> {
    const deadline = performance.now() + QUICK_CALL_MS;
    for (;;) {
      const negative = new Map([["not_found", new Witnesses()], ["refused", new Witnesses()]]);
      const errors: WmallError[] = [];
      for (let index = first; index < first + this.validators.length; index++) {
        let peer: Peer | undefined;
        try {
          peer = await this.dial(index);
          if (peer.isBehind) throw new Lagging(peer.validator);
          const response = await request(peer);
          this.preferred = index % this.validators.length;
          return response;
        } catch (thrown) {
          const error = asError(thrown);
          const witnesses = negative.get(error.code);
          if (error.code === "usage") throw error;
          if (peer && witnesses) witnesses.add(peer, error);
          else errors.push(error);
        }
      }
      const reports = [...negative.values()];
      const confirmed = reports.find(({ suffice }) => suffice)?.error();
      if (confirmed || performance.now() > deadline || !errors.some((error) => error instanceof Lagging)) {
        const invalid = errors.find(({ code }) => code !== "unreachable");
        throw confirmed ?? invalid ?? reports.map((report) => report.error()).find(Boolean) ?? errors[0];
      }
      await sleep(PAUSE_MS);
    }
  }
}
