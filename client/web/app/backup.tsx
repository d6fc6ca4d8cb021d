/** The recovery phrase, and the warning that a browser may delete the key. */

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { useLoad } from "./ui.js";
import { phraseOf } from "./vault.js";
import { isChinese, t } from "./words.js";

export function Words({ seed }: { seed: Uint8Array }): VNode {
  const [inChinese, setChinese] = useState(isChinese);
  return (
    <>
      <ol class="card words" lang={inChinese ? "zh-Hans" : "en"}>
        {phraseOf(seed, inChinese).map((word) => (
          <li>{word}</li>
        ))}
      </ol>
      <button type="button" class="quiet" onClick={() => setChinese(!inChinese)}>
        {inChinese ? t("Show English words") : t("Show Chinese characters")}
      </button>
    </>
  );
}

/** Whether the browser may delete this site's data. Safari spares only the apps on the home screen. */
export function useMayBeEvicted(): boolean {
  const isInstalledOnIphone = "standalone" in navigator && navigator.standalone === true;
  const isPersisted = useLoad(async () => (await navigator.storage?.persisted?.()) ?? false);
  return !isInstalledOnIphone && (isPersisted.value === false || !!isPersisted.error);
}
