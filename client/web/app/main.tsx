/** Starts the wallet or the till: unlocks the key, signs in, and shows the screen that the URL names. */

import { bech32m } from "@scure/base";
import { render, type VNode } from "preact";
import { useEffect, useState } from "preact/hooks";
import { Key, WmallError } from "wmall";
import { Erase, Locked, Welcome } from "./entrance.js";
import { OtherChain, Session } from "./session.js";
import { isTill, load, save } from "./storage.js";
import { TillApp } from "./till/app.js";
import { Alert, Await, Code, Copy, Page, SessionContext, fullLink, useEvent, useLoad } from "./ui.js";
import type { Vault } from "./vault.js";
import { WalletApp } from "./wallet/app.js";
import { PendingList } from "./wallet/payments.js";
import { Notice, isChinese, t } from "./words.js";

/** How long a wallet stays unlocked in the background. */
const LOCK_AFTER_MS = 5 * 60_000;

function Recovering({ seed, account }: { seed: Uint8Array; account: string }): VNode {
  const key = bech32m.encode("wmallpk", bech32m.toWords(new Key(seed).public));
  return (
    <Page title={t("Waiting for your guardians")}>
      <p>
        {t(
          "This device's key does not open your wallet. Let your guardians scan this code in person. The wallet opens here after the waiting period.",
        )}
      </p>
      <div class="card centre">
        <Code text={fullLink("recover", { account, key })} />
        <Copy text={key} />
      </div>
      <Erase />
    </Page>
  );
}

function Connected({ seed, account }: { seed: Uint8Array; account: string }): VNode {
  const opened = useLoad(() => Session.open(seed, account));
  const { value: session, error, reload } = opened;
  useEffect(() => {
    const retry = error ? setTimeout(reload, 3000) : undefined;
    return () => {
      clearTimeout(retry);
      if (session) session.isClosed = true;
    };
  }, [session, error]);
  if (session) return <SessionContext.Provider value={session}>{isTill ? <TillApp /> : <WalletApp />}</SessionContext.Provider>;
  if (error instanceof WmallError && error.code === "wrong_key") return <Recovering seed={seed} account={account} />;
  return (
    <Page title={document.title}>
      <PendingList />
      <Await of={opened}>{() => null}</Await>
      {error instanceof OtherChain && <button onClick={() => save("chain", error.chain)}>{t("Continue")}</button>}
    </Page>
  );
}

function App(): VNode {
  const [seed, setSeed] = useState<Uint8Array>();
  useEvent("hashchange");
  useEffect(() => {
    let hiddenAt = Date.now();
    document.addEventListener("visibilitychange", () => {
      if (document.hidden) hiddenAt = Date.now();
      else if (!isTill && Math.abs(Date.now() - hiddenAt) > LOCK_AFTER_MS) setSeed(undefined);
    });
  }, []);
  if (!isSecureContext)
    return (
      <Page title="Wmall">
        <Alert error={new Notice(t("This page needs HTTPS."))} />
      </Page>
    );
  const vault = load<Vault>("vault");
  if (!vault) return <Welcome onOpen={setSeed} />;
  return seed ? <Connected seed={seed} account={vault.account} /> : <Locked vault={vault} onOpen={setSeed} />;
}

document.documentElement.lang = isChinese ? "zh-Hans" : "en";
document.title = isTill ? t("Wmall Till") : t("Wmall Wallet");
addEventListener("hashchange", () => scrollTo(0, 0));
render(<App />, document.body);
navigator.serviceWorker?.register("/app/worker.js").catch(() => undefined);
