/** A light client. Trusting only the chain id, it follows the validator sets and verifies checkpoints. */

import { ed25519 } from "@noble/curves/ed25519.js";
import { bytesToNumberLE, equalBytes } from "@noble/curves/utils.js";
import { concatBytes, utf8ToBytes } from "@noble/hashes/utils.js";
import { Decoder, derive, encode } from "./codec.js";
import { check } from "./errors.js";
import type { CertifiedCheckpoint, Checkpoint, FinalReceipt, FirstValidator } from "./generated.js";
import { isIncluded } from "./merkle.js";

const CHECKPOINT_VOTE = 3;

const digestOf = (checkpoint: Checkpoint): Uint8Array => derive("checkpoint", encode("Checkpoint", checkpoint));
const faultsOf = (keys: unknown[]): number => Math.floor((keys.length - 1) / 3);

/** What has been verified about a chain. */
export class LightClient {
  /** The last checkpoint of each finished epoch. */
  readonly ends: Checkpoint[] = [];
  /** The highest verified checkpoint. */
  height = 0n;
  private readonly sets: Uint8Array[][];
  private newestEpoch = 0;
  /** Digest of the last checkpoint whose signatures were valid. */
  private signed: Uint8Array = new Uint8Array();

  constructor(private readonly chain: Uint8Array, genesis: Uint8Array) {
    check(equalBytes(derive("genesis", genesis), chain), "the genesis does not match the chain id");
    const decoder = new Decoder(genesis);
    decoder.read(["tuple", ["u8", "Parameters", "u64"]]);
    this.sets = [(decoder.read(["list", "FirstValidator"]) as FirstValidator[]).map(({ key }) => key)];
  }

  /** F, the number of faulty validators that the current epoch tolerates. */
  get faults(): number {
    return faultsOf(this.sets[this.ends.length]);
  }

  /** Verifies that a quorum signed a checkpoint, even if its epoch has ended. */
  checkSignatures({ checkpoint, certificate: { vote, signers, signatures } }: CertifiedCheckpoint): void {
    const [{ epoch, sequence }, digest] = [checkpoint, digestOf(checkpoint)];
    if (equalBytes(digest, this.signed)) return;
    check(epoch < this.sets.length, `the validators of epoch ${epoch} are unknown`);
    const keys = this.sets[Number(epoch)];
    const expected = encode("Vote", { epoch, kind: "checkpoint", view: 0, sequence, digest });
    check(equalBytes(encode("Vote", vote), expected), "the certificate does not match the checkpoint");
    check(signers.length === Math.ceil(keys.length / 8), "the certificate is malformed");
    const bitmap = bytesToNumberLE(signers);
    const listed = keys.filter((_, i) => (bitmap >> BigInt(i)) & 1n);
    check(bitmap >> BigInt(keys.length) === 0n && listed.length === signatures.length, "the certificate is malformed");
    const numbers = encode(["tuple", ["u64", "u8", "u64", "u64"]], [epoch, CHECKPOINT_VOTE, 0, sequence]);
    const message = concatBytes(utf8ToBytes("wmall.rbftvote.1"), this.chain, numbers, digest);
    const valid = listed.filter((key, i) => ed25519.verify(signatures[i], message, key, { zip215: true }));
    check(2 * valid.length > keys.length + faultsOf(keys), "too few validators signed the checkpoint");
    this.signed = digest;
  }

  /** Verifies a checkpoint, and learns the next validators if it ends its epoch. */
  accept(certified: CertifiedCheckpoint): Checkpoint {
    this.checkSignatures(certified);
    const { checkpoint } = certified;
    const [epoch, current] = [Number(checkpoint.epoch), this.ends.length];
    // Retired validators can still sign. On an idle chain, the end of an epoch stays the newest checkpoint.
    const isCurrent = epoch === current || equalBytes(digestOf(checkpoint), digestOf(this.ends[current - 1]));
    check(isCurrent && epoch >= this.newestEpoch, `epoch ${epoch} is known to have ended`);
    this.newestEpoch = epoch;
    if (checkpoint.sequence > this.height) this.height = checkpoint.sequence;
    if (epoch === current && checkpoint.next?.[0] === checkpoint.sequence) {
      this.sets.push(checkpoint.next[1]);
      this.ends.push(checkpoint);
    }
    return checkpoint;
  }

  /** Verifies that `proof` has the final receipt of the transaction with this id. */
  checkReceipt(proof: FinalReceipt, transaction: string): void {
    check(proof.receipt.id === transaction, "the proof is for a different transaction");
    const [{ history, sequence }, { header }] = [this.accept(proof.checkpoint), proof];
    const block = derive("block", encode("Header", header));
    check(isIncluded(history, block, header.sequence, sequence + 1n, proof.in_history), "the block is not in the chain");
    const receipt = derive("receipt", encode("Receipt", proof.receipt));
    const inBlock = isIncluded(header.receipts, receipt, BigInt(proof.index), BigInt(header.count), proof.in_block);
    check(inBlock, "the receipt is not part of its block");
  }
}
