/** The key on the device, encrypted with a passphrase or with a passkey's secret (the PRF extension of WebAuthn). */

import { concatBytes, randomBytes, utf8ToBytes } from "@noble/hashes/utils.js";
import { entropyToMnemonic, mnemonicToEntropy } from "@scure/bip39";
import { wordlist as english } from "@scure/bip39/wordlists/english.js";
import { wordlist as chinese } from "@scure/bip39/wordlists/simplified-chinese.js";
import { showAccount } from "wmall/addresses";
import { derive } from "wmall/codec";
import { Key, parseAccount } from "wmall";
import { load, role, save } from "./storage.js";
import { Notice, t } from "./words.js";

export const MIN_PASSPHRASE = 10;
const ROUNDS = 600_000;
/** The first byte of a passkey's user id: whether the seed derives from the passkey, which can then restore it. */
const DERIVED = 1;
const USER_BYTES = 17;

export interface Vault {
  account: string;
  lock: { credential: Uint8Array } | { salt: Uint8Array; rounds: number };
  sealed: Uint8Array;
}

/** What is known of a wallet before it is protected. Without a seed, it gets a new key. */
export interface Origin {
  seed?: Uint8Array;
  account?: string;
}

const own = (bytes: Uint8Array): Uint8Array<ArrayBuffer> => Uint8Array.from(bytes);
const aes = (secret: Uint8Array): Promise<CryptoKey> =>
  crypto.subtle.importKey("raw", own(derive("vault", secret)), "AES-GCM", false, ["encrypt", "decrypt"]);
const extensions = { prf: { eval: { first: own(utf8ToBytes(`wmall ${role}`)) } } };

export async function seal(secret: Uint8Array, plain: Uint8Array): Promise<Uint8Array> {
  const iv = own(randomBytes(12));
  return concatBytes(iv, new Uint8Array(await crypto.subtle.encrypt({ name: "AES-GCM", iv }, await aes(secret), own(plain))));
}

export async function unseal(secret: Uint8Array, sealed: Uint8Array): Promise<Uint8Array> {
  return new Uint8Array(
    await crypto.subtle.decrypt({ name: "AES-GCM", iv: sealed.slice(0, 12) }, await aes(secret), sealed.slice(12)),
  );
}

async function stretch(passphrase: string, salt: Uint8Array, iterations: number): Promise<Uint8Array> {
  const key = await crypto.subtle.importKey("raw", own(utf8ToBytes(passphrase.normalize("NFKC"))), "PBKDF2", false, [
    "deriveBits",
  ]);
  return new Uint8Array(
    await crypto.subtle.deriveBits({ name: "PBKDF2", hash: "SHA-256", salt: own(salt), iterations }, key, 256),
  );
}

/** Passkeys belong to a host name, so an IP address cannot have any. */
export async function hasPasskeys(): Promise<boolean> {
  return (
    !/^[\d.]+$|:/.test(location.hostname) &&
    "PublicKeyCredential" in window &&
    PublicKeyCredential.isUserVerifyingPlatformAuthenticatorAvailable()
  );
}

function declined(): never {
  throw new Notice(t("The passkey did not work."));
}

function secretOf(credential: PublicKeyCredential): Uint8Array | undefined {
  const first = credential.getClientExtensionResults().prf?.results?.first;
  return first && new Uint8Array(first as ArrayBuffer);
}

async function askPasskey(id?: Uint8Array): Promise<[Uint8Array, PublicKeyCredential]> {
  const allowCredentials = id && [{ type: "public-key" as const, id: own(id) }];
  const publicKey = { challenge: own(randomBytes(32)), userVerification: "required" as const, allowCredentials, extensions };
  const credential = (await navigator.credentials.get({ publicKey }).catch(declined)) as PublicKeyCredential;
  return [secretOf(credential) ?? declined(), credential];
}

async function store(
  seed: Uint8Array,
  account: string | undefined,
  secret: Uint8Array,
  lock: Vault["lock"],
): Promise<Uint8Array> {
  const vault: Vault = { account: account ?? new Key(seed).address, lock, sealed: await seal(secret, seed) };
  if (load("vault")) throw new Notice(t("This device already has a wallet. Reload the page."));
  save("vault", vault);
  void navigator.storage?.persist?.();
  return seed;
}

export async function protectWithPassphrase(
  { seed = randomBytes(32), account }: Origin,
  passphrase: string,
): Promise<Uint8Array> {
  if ([...passphrase].length < MIN_PASSPHRASE) throw new Notice(t("Use at least {0} characters.", MIN_PASSPHRASE));
  const salt = randomBytes(16);
  return store(seed, account, await stretch(passphrase, salt, ROUNDS), { salt, rounds: ROUNDS });
}

export async function protectWithPasskey({ seed, account }: Origin): Promise<Uint8Array> {
  const id = concatBytes(
    Uint8Array.of(seed || role !== "wallet" ? 0 : DERIVED),
    randomBytes(USER_BYTES - 1),
    account ? parseAccount(account) : new Uint8Array(),
  );
  const name = `${document.title} ${new Date().toLocaleDateString()}`;
  const publicKey: PublicKeyCredentialCreationOptions = {
    rp: { name: "Wmall" },
    user: { id: own(id), name, displayName: name },
    challenge: own(randomBytes(32)),
    pubKeyCredParams: [-7, -257].map((alg) => ({ type: "public-key", alg })),
    authenticatorSelection: { residentKey: "required", userVerification: "required" },
    extensions,
  };
  const created = (await navigator.credentials.create({ publicKey }).catch(declined)) as PublicKeyCredential;
  const credential = new Uint8Array(created.rawId);
  // Some authenticators give the secret only when they are used.
  const secret = secretOf(created) ?? (await askPasskey(credential))[0];
  return store(seed ?? derive("passkey seed", secret), account, secret, { credential });
}

export async function restoreFromPasskey(): Promise<Uint8Array> {
  const [secret, { rawId, response }] = await askPasskey();
  const user = new Uint8Array((response as AuthenticatorAssertionResponse).userHandle ?? new ArrayBuffer(0));
  if (user[0] !== DERIVED) throw new Notice(t("This passkey cannot restore a wallet. Use your recovery phrase."));
  const account = user.length > USER_BYTES ? showAccount(user.subarray(USER_BYTES)) : undefined;
  return store(derive("passkey seed", secret), account, secret, { credential: new Uint8Array(rawId) });
}

export async function unlock({ lock, sealed }: Vault, passphrase = ""): Promise<Uint8Array> {
  if ("credential" in lock) return unseal((await askPasskey(lock.credential))[0], sealed).catch(declined);
  return unseal(await stretch(passphrase, lock.salt, lock.rounds), sealed).catch(() => {
    throw new Notice(t("The passphrase is wrong."));
  });
}

export const phraseOf = (seed: Uint8Array, inChinese: boolean): string[] =>
  entropyToMnemonic(seed, inChinese ? chinese : english).split(" ");

/** Reads a phrase in English or Chinese, in any case, with any separators and numbering between its words. */
export function seedOf(phrase: string): Uint8Array {
  const words = [
    ...(phrase
      .normalize("NFKC")
      .toLowerCase()
      .match(/[a-z]+|\p{Script=Han}/gu) ?? []),
  ];
  const wordlist = /\p{Script=Han}/u.test(phrase) ? chinese : english;

  const unknown = words.findIndex((word) => !wordlist.includes(word));
  if (words.length !== 24) throw new Notice(t("A recovery phrase has 24 words, but this has {0}.", words.length));
  if (unknown >= 0) throw new Notice(t("Word {0} is misspelled.", unknown + 1));
  try {
    return mnemonicToEntropy(words.join(" "), wordlist);
  } catch {
    throw new Notice(t("A word is wrong, or the words are in another order."));
  }
}
