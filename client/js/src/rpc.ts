/** JSON-RPC over HTTP to one validator. */

import { WmallError } from "./errors.js";

export const QUICK_CALL_MS = 5000;
const MAX_RESPONSE = 64 << 20;
const CODES = new Map([[1, "not_found"], [3, "timeout"], [5, "denied"], [6, "not_found"]]);
const INVALID_REQUEST = 2;

interface Proof {
  proof: string;
  checkpoint: string;
}

interface Entry {
  id: string;
  place: { height: number; index: number };
  time_ms: number;
  receipt: string;
  transaction: string;
}

/** The parts of `chain_status` that the SDK reads. */
export interface Status {
  chain: string;
  key: string;
  seat: number | null;
  connected: number;
  state: string;
  epoch: number;
  block_time_ms: number;
  stalled_ms?: number;
  height: number;
  final_height: number;
  validators: number;
  protocol?: { current: number } | null;
}

/** The results of the methods that the SDK calls, if the validator is correct. */
interface Results {
  status: Status;
  genesis: string;
  checkpoint: string;
  stateProof: Proof;
  accountPage: Proof;
  account: { nonces: number[] };
  estimate: { fee_text: string; code: number };
  moduleParameters: { name: string; value: number | string }[];
  parameters: { fees: Record<"asset" | "base" | "per_byte" | "per_leaf", number> };
  activity: {
    entries: { height: number; time_ms: number; transaction: string | null; receipt: string }[];
    next: { height: number; index: number } | null;
    first_indexed: number;
  };
  submit: { refused: string | null; code: string | null; retry_after_ms: number | null }[];
  wait: { proof: string };
  transaction: { proof: string | null; transaction: string | null };
  history: { entries: Entry[] };
  blocks: { header: string; transactions: string[] }[];
  query: unknown;
}

async function readBounded(response: Response): Promise<string> {
  const decoder = new TextDecoder();
  let text = "";
  // Safari cannot iterate over a stream.
  const reader = response.body?.getReader();
  for (let chunk = await reader?.read(); chunk?.value; chunk = await reader?.read()) {
    text += decoder.decode(chunk.value, { stream: true });
    if (text.length <= MAX_RESPONSE) continue;
    await reader?.cancel();
    throw new Error("the response is too large");
  }
  return text;
}

/** Replaces the platform's `fetch` and clock. */
export interface Transport {
  fetch(url: string, request: RequestInit): Promise<Response>;
  /** Milliseconds since the Unix epoch. */
  now(): number;
}

export const DIRECT: Transport = { fetch: (url, request) => fetch(url, request), now: () => Date.now() };

export const sleep = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));

function isHttp(url: string): boolean {
  try {
    return /^https?:$/.test(new URL(url).protocol);
  } catch {
    return false;
  }
}

/** The RPC endpoint of a validator. */
export class Validator {
  readonly address: string;
  /** Its clock at its last response, rounded down to a second. NaN if it has not sent one. */
  clockMs = NaN;
  readonly #url: string;
  readonly #headers: Record<string, string> = { "content-type": "application/json" };

  constructor(address: string, token: string | undefined, private readonly transport = DIRECT) {
    this.address = address.trim();
    this.#url = address.includes("://") ? this.address : `${token ? "https" : "http"}://${this.address}`;
    if (!isHttp(this.#url)) {
      throw new WmallError("bad_config", `"${address}" is not HOST:PORT or an http or https URL`);
    }
    if (token) {
      if (!/^https:/i.test(this.#url) || !/^[0-9a-f]{64}$/i.test(token.trim())) {
        throw new WmallError("bad_config", "an access token has 64 hexadecimal digits, and needs https");
      }
      this.#headers.authorization = `Bearer ${token.trim()}`;
    }
  }

  /** Calls `chain_METHOD`. `unreachable` means that the request may or may not have arrived. */
  async call<M extends keyof Results>(method: M, params: unknown[], timeoutMs = QUICK_CALL_MS): Promise<Results[M]> {
    const request = { jsonrpc: "2.0", id: 1, method: `chain_${method}`, params };
    const body = JSON.stringify(request, (_, value: unknown) => (typeof value === "bigint" ? String(value) : value));
    try {
      const signal = AbortSignal.timeout(timeoutMs);
      const response = await this.transport.fetch(this.#url, { method: "POST", headers: this.#headers, body, signal, redirect: "error" });
      this.clockMs = Date.parse(response.headers.get("date") ?? "");
      const text = await readBounded(response);
      if (response.status === 401) throw new WmallError("denied", `${this.address} rejected this client's access token`);
      if (response.status !== 200) throw new Error(`HTTP status ${response.status}`);
      const { result, error } = JSON.parse(text) as { result: Results[M]; error?: { code: number; message: string } };
      if (error?.code === INVALID_REQUEST) throw new InvalidRequest("refused", String(error.message));
      if (error) throw new WmallError(CODES.get(error.code) ?? "refused", String(error.message));
      return result;
    } catch (thrown) {
      if (thrown instanceof WmallError) throw thrown;
      throw new WmallError("unreachable", `${this.address}: ${String((thrown as Error).cause ?? thrown)}`);
    }
  }
}

/** The validator does not accept the request's arguments, so a retry cannot help. */
export class InvalidRequest extends WmallError {}
