/** The screens before a key is unlocked. A scanned code waits in the URL meanwhile. */

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { useMayBeEvicted } from "./backup.js";
import { AddressField } from "./scanner.js";
import { typedAddress } from "./session.js";
import { names, role, save } from "./storage.js";
import { Alert, Await, Field, Form, Icon, Page, route, useLoad } from "./ui.js";
import {
  MIN_PASSPHRASE,
  hasPasskeys,
  protectWithPasskey,
  protectWithPassphrase,
  restoreFromPasskey,
  seedOf,
  unlock,
  type Origin,
  type Vault,
} from "./vault.js";
import { t } from "./words.js";

type Opening = { onOpen: (seed: Uint8Array) => void };

function Hero({ title, text }: { title: string; text: string }): VNode {
  return (
    <div class="hero welcome">
      <Icon name={role === "wallet" ? "gift" : "receipt"} />
      <h1>{title}</h1>
      <p>{text}</p>
    </div>
  );
}

function Protect({ origin, button, onOpen }: Opening & { origin: Origin; button: string }): VNode {
  const [fallback, setFallback] = useState<{ error?: unknown }>();
  const hint = t("At least {0} characters. Nobody can reset it.", MIN_PASSPHRASE);
  return (
    <Await of={useLoad(hasPasskeys)}>
      {(isAvailable) =>
        isAvailable && !fallback ? (
          <>
            <Form
              button={button}
              submit={() => protectWithPasskey(origin).then(onOpen, (error: unknown) => setFallback({ error }))}
            >
              <p class="hint">{t("Your face, fingerprint or screen lock protects it.")}</p>
            </Form>
            <button class="quiet" onClick={() => setFallback({})}>
              {t("Use a passphrase instead")}
            </button>
          </>
        ) : (
          <Form button={button} submit={({ passphrase }) => protectWithPassphrase(origin, passphrase).then(onOpen)}>
            <Alert error={fallback?.error} />
            <Field name="passphrase" kind="new-password" label={t("Choose a passphrase")} hint={hint} />
          </Form>
        )
      }
    </Await>
  );
}

function Restore({ onOpen, onCancel }: Opening & { onCancel: () => void }): VNode {
  const [origin, setOrigin] = useState<Origin>();
  const mayUsePasskey = useLoad(hasPasskeys).value;
  const address = t("Your wallet's address");
  return (
    <Page title={t("Restore your wallet")}>
      {origin ? (
        <Protect origin={origin} button={t("Restore wallet")} onOpen={onOpen} />
      ) : (
        <>
          {mayUsePasskey && <Form button={t("Use my passkey")} submit={() => restoreFromPasskey().then(onOpen)} />}
          <h2>{t("With your recovery phrase")}</h2>
          <Form
            isMinor
            button={t("Use this phrase")}
            submit={({ phrase, replaced }) =>
              setOrigin({ seed: seedOf(phrase), account: replaced ? typedAddress(replaced) : undefined })
            }
          >
            <Field name="phrase" kind="lines" label={t("The 24 words, in order")} />
            <Field name="replaced" isOptional label={address} hint={t("Only if it was shown with the phrase.")} />
          </Form>
          <h2>{t("With your guardians")}</h2>
          <Form isMinor button={t("Ask my guardians")} submit={({ account }) => setOrigin({ account: typedAddress(account) })}>
            <AddressField name="account" label={address} hint={t("A guardian finds it under Me, Guardians.")} />
          </Form>
        </>
      )}
      <button class="quiet" onClick={onCancel}>
        {t("Back")}
      </button>
    </Page>
  );
}

export function Welcome({ onOpen }: Opening): VNode {
  const [isRestoring, setRestoring] = useState(false);
  const mayBeEvicted = useMayBeEvicted();
  if (isRestoring) return <Restore onOpen={onOpen} onCancel={() => setRestoring(false)} />;

  const about = t("Collect points at every shop, and spend them at any. No sign-up needed.");
  const [title, text, button] = {
    till: [t("Set up this till"), t("This device gets its own key, which the shop's owner then approves."), t("Continue")],
    owner: [t("Run your shop"), t("This device gets a daily key with limits. Your shop's main key stays apart."), t("Continue")],
    wallet:
      route()[0] === "collect"
        ? [t("Your points are waiting"), about, t("Collect my points")]
        : [t("All your points in one wallet"), about, t("Create my wallet")],
  }[role];

  return (
    <main>
      <Hero title={title} text={text} />
      <Protect origin={{}} button={button} onOpen={onOpen} />
      {mayBeEvicted && role !== "wallet" && (
        <p class="hint">
          {t("Add this page to the home screen first. A browser may delete the key of a page that is only a tab.")}
        </p>
      )}
      {role === "wallet" && (
        <button class="quiet" onClick={() => setRestoring(true)}>
          {t("I already have a wallet")}
        </button>
      )}
    </main>
  );
}

export function UnlockForm({ vault, onOpen }: Opening & { vault: Vault }): VNode {
  // Phones turn off Chinese and other input methods in a password field.
  const [isShown, setShown] = useState(false);
  return (
    <Form button={t("Unlock")} submit={({ passphrase }) => unlock(vault, passphrase).then(onOpen)}>
      {"salt" in vault.lock && (
        <>
          <Field name="passphrase" kind={isShown ? undefined : "current-password"} label={t("Passphrase")} />
          <label class="row">
            <input type="checkbox" checked={isShown} onChange={() => setShown(!isShown)} />
            {t("Show it, to type with any keyboard")}
          </label>
        </>
      )}
    </Form>
  );
}

export function Erase(): VNode {
  const erase = (): void => {
    names().forEach((name) => save(name, null));
    location.reload();
  };
  const warning = {
    till: t("The owner must approve the till again, and unsent awards are lost."),
    owner: t("I have the shop's main key, which must approve this device again."),
    wallet: t("I have my recovery phrase or a guardian. Otherwise my points are lost."),
  }[role];
  return (
    <details>
      <summary>{t("Start over on this device")}</summary>
      <Form isMinor button={t("Delete the key")} submit={erase}>
        <label class="row">
          <input type="checkbox" required />
          {warning}
        </label>
      </Form>
    </details>
  );
}

export function Locked(props: Opening & { vault: Vault }): VNode {
  return (
    <main>
      <Hero title={t("Welcome back")} text={t("Unlock to continue.")} />
      <UnlockForm {...props} />
      <Erase />
    </main>
  );
}
