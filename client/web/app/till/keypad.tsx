/** Amount fields with a keypad below them. */

import type { ComponentChildren, VNode } from "preact";
import { useRef } from "preact/hooks";
import { t } from "../words.js";

const DELETE = "⌫";

/** Types into the field that last had the focus, or else into the first. */
export function Keypad({ children }: { children: ComponentChildren }): VNode {
  const fields = useRef<HTMLDivElement>(null);
  const focused = useRef<HTMLInputElement | null>(null);

  const press = (key: string): void => {
    const input = focused.current ?? fields.current?.querySelector("input");
    if (!input || (key === "." && input.value.includes("."))) return;

    input.value = key === DELETE ? input.value.slice(0, -1) : input.value + key;
    input.focus();
    input.dispatchEvent(new Event("input", { bubbles: true }));
  };

  return (
    <>
      <div class="pair" ref={fields} onFocusIn={({ target }) => (focused.current = target as HTMLInputElement)}>
        {children}
      </div>
      <div class="keys">
        {[..."123456789.0", DELETE].map((key) => (
          <button type="button" tabIndex={-1} aria-label={key === DELETE ? t("Delete") : key} onClick={() => press(key)}>
            {key}
          </button>
        ))}
      </div>
    </>
  );
}
