/** Encrypts short texts to one X25519 key, with HPKE (RFC 9180). */

import { Aes128Gcm, CipherSuite, HkdfSha256 } from "@hpke/core";
// The X25519 of @hpke/core needs Web Crypto's, which older browsers lack.
import { DhkemX25519HkdfSha256 } from "@hpke/dhkem-x25519";
import { concatBytes } from "@noble/hashes/utils.js";

const KEY_BYTES = 32;
const suite = new CipherSuite({ kem: new DhkemX25519HkdfSha256(), kdf: new HkdfSha256(), aead: new Aes128Gcm() });
const buffer = (bytes: Uint8Array): ArrayBuffer => Uint8Array.from(bytes).buffer;

/** Throws if the key is invalid. */
export async function seal(key: Uint8Array, info: Uint8Array, plain: Uint8Array): Promise<Uint8Array> {
  const recipientPublicKey = await suite.kem.importKey("raw", buffer(key), true);
  const { enc, ct } = await suite.seal({ recipientPublicKey, info: buffer(info) }, buffer(plain));
  return concatBytes(new Uint8Array(enc), new Uint8Array(ct));
}

/** Returns null unless the data was sealed to this secret with the same `info`. */
export async function open(secret: Uint8Array, info: Uint8Array, data: Uint8Array): Promise<Uint8Array | null> {
  try {
    const recipientKey = await suite.kem.importKey("raw", buffer(secret), false);
    const enc = buffer(data.subarray(0, KEY_BYTES));
    return new Uint8Array(await suite.open({ recipientKey, enc, info: buffer(info) }, buffer(data.subarray(KEY_BYTES))));
  } catch {
    return null;
  }
}
