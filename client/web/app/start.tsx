/** Starts an app: unlocks the key, signs in, and shows the screen that the URL names. */

import { bech32m } from "@scure/base";
import { render, type VNode } from "preact";
import { useEffect, useErrorBoundary, useState } from "preact/hooks";
import { Key, WmallError } from "wmall";
import { Erase, Locked, Welcome } from "./entrance.js";
import { OtherChain, Session } from "./session.js";
import { load, role, save } from "./storage.js";
import { Alert, Await, Code, Copy, Page, SessionContext, fullLink, route, useEvent, useLoad } from "./ui.js";
import type { Vault } from "./vault.js";
import { PaymentScreen, PendingList } from "./wallet/payments.js";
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

function Connected({ seed, account, screens }: { seed: Uint8Array; account: string; screens: VNode }): VNode {
  const opened = useLoad(() => Session.open(seed, account));
  const { value: session, error, reload } = opened;
  useEffect(() => {
    const retry = error ? setTimeout(reload, 3000) : undefined;
    return () => {
      clearTimeout(retry);
      if (session) session.isClosed = true;
    };
  }, [session, error]);
  if (session) return <SessionContext.Provider value={session}>{screens}</SessionContext.Provider>;
  if (error instanceof WmallError && error.code === "wrong_key") return <Recovering seed={seed} account={account} />;

  // A payment can be cancelled without a connection.
  const [screen, params] = route();
  if (screen === "payment") return <PaymentScreen params={params} />;

  return (
    <Page title={document.title}>
      <PendingList />
      <Await of={opened}>{() => null}</Await>
      {error instanceof OtherChain && <button onClick={() => save("chain", error.chain)}>{t("Continue")}</button>}
    </Page>
  );
}

function App({ screens }: { screens: VNode }): VNode {
  const [seed, setSeed] = useState<Uint8Array>();
  useEvent("hashchange");
  useEffect(() => {
    let hiddenAt = Date.now();
    document.addEventListener("visibilitychange", () => {
      if (document.hidden) hiddenAt = Date.now();
      else if (role !== "till" && Math.abs(Date.now() - hiddenAt) > LOCK_AFTER_MS) setSeed(undefined);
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
  return seed ? <Connected seed={seed} account={vault.account} screens={screens} /> : <Locked vault={vault} onOpen={setSeed} />;
}

/** Shows the error of a screen that cannot be drawn, in place of a blank page. */
function Guard({ screens }: { screens: VNode }): VNode {
  const [error] = useErrorBoundary() as [unknown, unknown];
  if (!error) return <App screens={screens} />;

  return (
    <Page title={document.title}>
      <Alert error={error} />
      <a class="button" href={location.pathname}>
        {t("Try again")}
      </a>
    </Page>
  );
}

function isSupported(): boolean {
  const features: unknown[] = [
    Object.hasOwn,
    AbortSignal.timeout,
    [].toSorted,
    localStorage,
    navigator.locks ?? !isSecureContext,
  ];
  return features.every(Boolean);
}

async function keepFilesOffline(): Promise<void> {
  const { serviceWorker } = navigator;
  serviceWorker.addEventListener("controllerchange", () => serviceWorker.controller?.postMessage(role));

  await serviceWorker.register("/app/worker.js");
  (await serviceWorker.ready).active?.postMessage(role);
}

export function start(title: string, screens: VNode): void {
  // The HTML names the supported browsers. It also stays if a browser cannot parse this script.
  if (!isSupported()) return;

  document.documentElement.lang = isChinese ? "zh-Hans" : "en";
  document.title = title;
  document.body.replaceChildren();
  addEventListener("hashchange", () => scrollTo(0, 0));
  render(<Guard screens={screens} />, document.body);
  keepFilesOffline().catch(() => undefined);
}
