/** The components and hooks that all screens share. */

import { createContext, type ComponentChildren, type VNode } from "preact";
import { useContext, useEffect, useRef, useState } from "preact/hooks";
import { encodeQR } from "qr";
import type { Session } from "./session.js";
import { explain, t } from "./words.js";

/** The values of a form, or the parameters of a screen. */
export type Values = Record<string, string>;
export type Screens = Record<string, (props: { params: Values }) => VNode>;
type Parent = { children?: ComponentChildren };

export const SessionContext = createContext<Session>(null as never);
export const useSession = (): Session => useContext(SessionContext);
export const link = (screen: string, params: Values): string => `#${screen}?${new URLSearchParams(params)}`;
export const fullLink = (screen: string, params: Values): string => `${location.origin}/app/${link(screen, params)}`;

export function route(): [screen: string, params: Values] {
  const [, screen, query] = /^#?([^?]*)(.*)/.exec(location.hash) ?? [];
  return [screen, Object.fromEntries(new URLSearchParams(query))];
}

/** Renders the component again after each such event of the window. */
export function useEvent(name: string): void {
  const [, setLast] = useState<Event>();
  useEffect(() => {
    addEventListener(name, setLast);
    setLast(new Event(name));
    return () => removeEventListener(name, setLast);
  }, []);
}

interface Loading<T> {
  value?: T;
  error?: unknown;
  reload(): void;
}

/** Loads a value when `inputs` change, and again every `everyMs` while the page is visible. */
export function useLoad<T>(read: () => Promise<T>, inputs: unknown[] = [], everyMs = 0): Loading<T> {
  const [state, setState] = useState<{ value?: T; error?: unknown; inputs: unknown[] }>();
  const [round, setRound] = useState(0);
  const isFresh = (loaded: typeof state): boolean => !!loaded?.inputs.every((input, index) => input === inputs[index]);
  useEffect(() => {
    let isCurrent = true;
    const run = async (isFirst = false): Promise<void> => {
      if (!isCurrent) return;
      if (isFirst || !document.hidden) {
        const result = await read().then(
          (value) => ({ value, error: undefined }),
          (error: unknown) => ({ error }),
        );
        // A failed reload keeps the earlier value, so that the screen keeps its forms and their outcomes.
        if (isCurrent) setState((before) => ({ ...(isFresh(before) ? before : {}), ...result, inputs }));
      }
      if (everyMs) setTimeout(run, everyMs);
    };
    void run(true);
    return () => void (isCurrent = false);
  }, [...inputs, round]);
  return { ...(isFresh(state) ? state : {}), reload: () => setRound((count) => count + 1) };
}

export function Alert({ error }: { error: unknown }): VNode | null {
  return error ? (
    <p class="alert" role="alert">
      {explain(error)}
    </p>
  ) : null;
}

export function Await<T>({
  of: { value, error, reload },
  children,
}: {
  of: Loading<T>;
  children: (value: T) => ComponentChildren;
}): VNode {
  const waiting = error ? (
    <button onClick={reload}>{t("Try again")}</button>
  ) : (
    <div class="spinner" role="status" aria-label={t("Loading")} />
  );
  return (
    <>
      <Alert error={error} />
      {value === undefined ? waiting : children(value)}
    </>
  );
}

const ICONS = {
  wallet: "M4 7h15v12H4zM4 7l12-3v3M15 13h1",
  shop: "M5 8h14l-1 12H6zM9 11V7a3 3 0 0 1 6 0v4",
  scan: "M4 8V4h4M16 4h4v4M20 16v4h-4M8 20H4v-4M4 12h16",
  receipt: "M6 3h12v18l-3-2-3 2-3-2-3 2zM9 8h6M9 12h6",
  person: "M12 4a4 4 0 1 0 0 8 4 4 0 0 0 0-8M4 21c1-8 15-8 16 0",
  gift: "M4 8h16v4H4zM6 12v8h12v-8M12 8v12M12 8C6 8 8 1 12 8c4-7 6 0 0 0",
  swap: "M5 8h14l-4-4M19 16H5l4 4",
  bank: "M4 9l8-5 8 5zM6 12v5M12 12v5M18 12v5M4 20h16",
  code: "M4 4h6v6H4zM14 4h6v6h-6zM4 14h6v6H4zM14 14h2M20 14v6h-6v-2",
  chat: "M4 5h16v11H10l-4 4v-4H4z",
  back: "M15 5l-7 7 7 7",
  undo: "M8 4L4 8l4 4M4 8h10a6 6 0 0 1 0 12H8",
  done: "M5 13l5 5 9-11",
  failed: "M6 6l12 12M18 6L6 18",
  waiting: "M12 3a9 9 0 1 0 0 18 9 9 0 0 0 0-18M12 7v5l3 3",
};
export type Tab = [screen: string, icon: keyof typeof ICONS, label: string];

export function Icon({ name }: { name: keyof typeof ICONS }): VNode {
  return (
    <svg class="icon" viewBox="0 0 24 24" aria-hidden="true">
      <path d={ICONS[name]} />
    </svg>
  );
}

export function Links({ tabs }: { tabs: Tab[] }): VNode {
  return (
    <>
      {tabs.map(([screen, icon, label]) => (
        <a href={`#${screen}`} aria-current={route()[0] === screen && "page"}>
          <Icon name={icon} />
          {label}
        </a>
      ))}
    </>
  );
}

/** Shows the screen that the URL names, above the tabs. */
export function Router({ screens, tabs }: { screens: Screens; tabs: Tab[] }): VNode {
  useEvent("hashchange");
  const [name, params] = route();
  const Screen = screens[Object.hasOwn(screens, name) ? name : ""];
  return (
    <>
      <Screen key={location.hash} params={params} />
      <nav>
        <Links tabs={tabs} />
      </nav>
    </>
  );
}

export function Page({ title, back, aside, children }: Parent & { title: string; back?: string; aside?: VNode }): VNode {
  return (
    <main>
      <header>
        {back && (
          <a href={back} aria-label={t("Back")}>
            <Icon name="back" />
          </a>
        )}
        <h1>{title}</h1>
        {aside}
      </header>
      {children}
    </main>
  );
}

/** Returns if the user has agreed to the question. Otherwise it ends the submission, and the form asks. */
export type Ask = (question: string) => void;

class Question extends Error {}

/** A form that runs `submit` once at a time, and shows its error without losing what was typed. */
export function Form({
  button,
  submit,
  isMinor,
  children,
}: Parent & { button: string; submit: (values: Values, ask: Ask) => unknown; isMinor?: boolean }): VNode {
  const [{ error, agreed }, setState] = useState<{ error?: unknown; agreed: string[] }>({ agreed: [] });
  const form = useRef<HTMLFormElement>(null);
  const isBusy = useRef(false);

  const run = async (answers: string[]): Promise<void> => {
    if (isBusy.current || !form.current) return;
    const values = Object.fromEntries([...new FormData(form.current)].map(([name, value]) => [name, String(value).trim()]));
    const ask: Ask = (question) => {
      if (!answers.includes(question)) throw new Question(question);
    };

    isBusy.current = true;
    setState({ agreed: [] });
    const thrown = await (async () => void (await submit(values, ask)))().catch((reason: unknown) => reason);
    isBusy.current = false;
    setState({ error: thrown, agreed: answers });
  };
  const onSubmit = (event: Event): void => {
    event.preventDefault();
    void run([]);
  };
  const dismiss = (): void => void (error instanceof Question && setState({ agreed: [] }));

  // Enter asks again instead of agreeing, because a barcode scanner ends each code with Enter.
  return (
    <form ref={form} onSubmit={onSubmit} onInput={dismiss}>
      {children}
      {error instanceof Question ? (
        <div class="card centre attention" role="alert" ref={(box) => box?.scrollIntoView({ block: "center" })}>
          <p>{error.message}</p>
          <button type="button" onClick={() => run([...agreed, error.message])}>
            {t("Yes, continue")}
          </button>
          <button type="button" class="primary" onClick={dismiss}>
            {t("No, change it")}
          </button>
        </div>
      ) : (
        <Alert error={error} />
      )}
      <button class={isMinor ? "" : "primary"} disabled={isBusy.current} hidden={error instanceof Question}>
        {button}
      </button>
    </form>
  );
}

export function Details({ title, children }: Parent & { title: string }): VNode {
  return (
    <details>
      <summary>{title}</summary>
      <div class="stack">{children}</div>
    </details>
  );
}

export function FileField({
  name,
  label,
  hint,
  accept,
  isOptional,
  onFiles,
}: FieldProps & { accept?: string; onFiles: (files: File[]) => void }): VNode {
  return (
    <label class="field">
      <span>{isOptional ? t("{0} (optional)", label) : label}</span>
      <input
        type="file"
        name={name}
        accept={accept}
        multiple={accept === "image/*"}
        required={!isOptional}
        onChange={({ currentTarget }) => onFiles([...(currentTarget.files ?? [])])}
      />
      {hint && <small>{hint}</small>}
    </label>
  );
}

/** Returns the start of a chosen file, which is enough for a key or a secret. */
export const smallFile = async ([file]: File[]): Promise<Uint8Array> => new Uint8Array(await file.slice(0, 65_536).arrayBuffer());

interface FieldProps {
  name: string;
  label: string;
  value?: string;
  hint?: string;
  /** `keypad` is an amount that the page's own keypad types. */
  kind?: "amount" | "keypad" | "date" | "lines" | "new-password" | "current-password";
  options?: [value: string, label: string][];
  isOptional?: boolean;
}

export function Field({ name, label, value, hint, kind, options, isOptional }: FieldProps): VNode {
  const common = {
    name,
    defaultValue: value,
    required: !isOptional,
    spellcheck: false,
    autocapitalize: "off" as const,
    ref: (field: Element | null) => field?.setAttribute("autocorrect", "off"),
  };
  const input = options ? (
    <select name={name}>
      {options.map(([option, text]) => (
        <option
          value={option}
          ref={(element) => void (element && option === value && !element.defaultSelected && (element.defaultSelected = true))}
        >
          {text}
        </option>
      ))}
    </select>
  ) : kind === "lines" ? (
    <textarea {...common} rows={4} autocomplete="off" />
  ) : kind === "date" ? (
    <input {...common} type="date" />
  ) : kind === "current-password" ? (
    <input {...common} type="password" autocomplete={kind} />
  ) : (
    <input
      {...common}
      class={kind}
      inputMode={kind === "amount" ? "decimal" : kind === "keypad" ? "none" : "text"}
      autocomplete={kind === "new-password" ? kind : "off"}
    />
  );
  return (
    <label class="field">
      <span>{isOptional ? t("{0} (optional)", label) : label}</span>
      {input}
      {hint && <small>{hint}</small>}
    </label>
  );
}

export function Row({
  title,
  note,
  href,
  lead,
  children,
}: Parent & { title: string; note?: string; href?: string; lead?: VNode }): VNode {
  const content = (
    <>
      {lead}
      <span class="what">
        {title}
        {note && <small>{note}</small>}
      </span>
      {children && <span class="end">{children}</span>}
    </>
  );
  return href ? (
    <a class="row" href={href}>
      {content}
    </a>
  ) : (
    <div class="row">{content}</div>
  );
}

export function List({ empty, children }: { empty: string; children: VNode[] }): VNode {
  return children.length ? <div class="card list">{children}</div> : <p class="card empty">{empty}</p>;
}

export function Avatar({ name }: { name: string }): VNode {
  const hue = [...name].reduce((sum, letter) => (sum * 31 + letter.charCodeAt(0)) % 360, 0);
  return (
    <span class="avatar" style={{ background: `hsl(${hue} 55% 29%)` }} aria-hidden="true">
      {[...name][0]}
    </span>
  );
}

export function Outcome({ kind, title, children }: Parent & { kind: "done" | "failed" | "waiting"; title: string }): VNode {
  return (
    <div class={`card outcome ${kind}`} role="status">
      <Icon name={kind} />
      <h2>{title}</h2>
      {children}
    </div>
  );
}

export function Code({ text }: { text: string }): VNode {
  const rows = encodeQR(text, "raw", { border: 4 });
  const path = rows.flatMap((row, y) => row.map((isDark, x) => (isDark ? `M${x} ${y}h1v1h-1z` : ""))).join("");
  return (
    <svg
      onClick={() => navigator.clipboard.writeText(text)}
      class="qr"
      viewBox={`0 0 ${rows.length} ${rows.length}`}
      role="img"
      aria-label={t("QR code")}
    >
      <desc>{text}</desc>
      <path d={path} />
    </svg>
  );
}

export function Copy({ text }: { text: string }): VNode {
  const [isCopied, setCopied] = useState(false);
  return (
    <>
      <code>{text}</code>
      <Form
        isMinor
        button={isCopied ? t("Copied") : t("Copy")}
        submit={() => navigator.clipboard.writeText(text).then(() => setCopied(true))}
      />
    </>
  );
}
