/** The shop for which a till or a manager works. */

import { equalBytes } from "@noble/curves/utils.js";
import { createContext, type VNode } from "preact";
import { useContext, useState } from "preact/hooks";
import { MemberSecret, Till, type Currency } from "wmall";
import type { MembersTillSettings } from "wmall/generated";
import { knownTimeZone } from "../days.js";
import { Scanner } from "../scanner.js";
import { addressOf, keptOffline, type Points, type Session } from "../session.js";
import { load, save } from "../storage.js";
import { FileField, Form, smallFile, useSession } from "../ui.js";
import { seal, unseal } from "../vault.js";
import { Notice, t } from "../words.js";

/** Until a shop has saved its settings, it has no earning rule, and its tills ask above 1,000 POINT. */
const DEFAULT_SETTINGS = { amount_per_point: 0n, usual_max_amount: 10_000_000n, day_start_minute: 0 };

export interface Shop {
  till: Till;
  points: Points;
  settings: MembersTillSettings;
  /** The foreign currency of the amounts that the shop's staff type, if it has one. */
  currency?: Currency;
  secret?: MemberSecret;
  /** Whether the chain has refunds from the shop's account and notes of cash, which need protocol 6. */
  hasStaffRefunds: boolean;
  reopen(): void;
}

export const ShopContext = createContext<Shop>(null as never);
export const useShop = (): Shop => useContext(ShopContext);

export const employers = async (session: Session): Promise<string[]> =>
  (await session.query<{ merchants: string[] }>("members", { offices: session.key.address })).merchants.map(addressOf);

export const namedEmployers = async (session: Session): Promise<[address: string, name: string][]> =>
  Promise.all((await employers(session)).map(async (id) => [id, await session.name(id)]));

/** Returns the shop that the user has chosen, or null unless this device is on its staff. */
export async function openShop(session: Session): Promise<Omit<Shop, "reopen"> | null> {
  const { chain, key, seed } = session;
  const found = await keptOffline("shop", async () => {
    const merchant = load<string>("merchant");
    if (!merchant || !(await employers(session)).includes(addressOf(merchant))) return null;

    const points = await session.pointsOf(merchant);
    const hasSettings = await chain.queryIfKnown("members", { till_settings: merchant });
    const saved = hasSettings ? await chain.tableEntry("members.till-settings", merchant) : null;
    const currency = (await chain.shopCurrency(merchant))?.currency;
    const hasStaffRefunds = (await chain.protocol()) >= 6;
    return { points, saved, currency, hasStaffRefunds, program: (await Till.open(chain, key, points.asset)).program };
  });
  if (!found) return null;

  const { points, saved, currency, program, hasStaffRefunds = false } = found;
  const sealed = load<Uint8Array>("secret");
  const secret = sealed ? MemberSecret.parse(await unseal(seed, sealed)) : key.memberSecret();
  return {
    till: new Till(chain, key, program, secret),
    points,
    currency,
    hasStaffRefunds,
    settings: { ...(saved ?? DEFAULT_SETTINGS), time_zone: knownTimeZone(saved?.time_zone) },
    secret: equalBytes(secret.fingerprint, program.fingerprint) ? secret : undefined,
  };
}

/** Takes the shop's member secret from a file, or from the owner's screen. */
export function LoadSecret(): VNode {
  const { seed } = useSession();
  const { till, reopen } = useShop();
  const [files, setFiles] = useState<File[]>([]);
  const [isScanning, setScanning] = useState(false);

  const checked = (file: Uint8Array): Uint8Array => {
    try {
      if (equalBytes(MemberSecret.parse(file).fingerprint, till.program.fingerprint)) return file;
    } catch {
      // The notice below also covers a malformed file.
    }
    throw new Notice(t("This file is not the shop's current member secret."));
  };
  const keep = async (file: Uint8Array): Promise<void> => {
    save("secret", await seal(seed, file));
    reopen();
  };

  return (
    <>
      <Form button={t("Continue")} submit={async () => keep(checked(await smallFile(files)))}>
        <FileField
          name="secret"
          label={t("The shop's member secret")}
          hint={t("The owner finds it under Tills.")}
          onFiles={setFiles}
        />
      </Form>
      <button onClick={() => setScanning(!isScanning)}>{t("Scan it instead")}</button>
      {isScanning && <Scanner onCode={(text) => void keep(checked(new TextEncoder().encode(text)))} />}
    </>
  );
}
