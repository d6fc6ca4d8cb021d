/** Reads QR codes with the camera. */

import type { VNode } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { decodeQR } from "qr/decode.js";
import { sleep } from "wmall/rpc";
import { typedAddress } from "./session.js";
import { Alert, Field, Icon } from "./ui.js";
import { Notice, t } from "./words.js";

function read(video: HTMLVideoElement, canvas: HTMLCanvasElement): string | undefined {
  canvas.width = video.videoWidth;
  canvas.height = video.videoHeight;
  const context = canvas.getContext("2d", { willReadFrequently: true });
  try {
    context?.drawImage(video, 0, 0);
    return context ? decodeQR(context.getImageData(0, 0, canvas.width, canvas.height)) : undefined;
  } catch {
    return undefined;
  }
}

/** `onCode` throws for a code that it cannot use, and scanning then continues. */
export function Scanner({ onCode }: { onCode: (text: string) => void }): VNode {
  const view = useRef<HTMLVideoElement>(null);
  const [error, setError] = useState<unknown>();
  useEffect(() => {
    const canvas = document.createElement("canvas");
    const scan = async (): Promise<void> => {
      const stream = await navigator.mediaDevices.getUserMedia({ video: { facingMode: "environment", width: 960 } });
      if (view.current) view.current.srcObject = stream;
      for (; view.current; await sleep(150)) {
        const text = read(view.current, canvas);
        if (!text) continue;
        try {
          onCode(text);
          break;
        } catch (thrown) {
          setError(thrown);
        }
      }
      stream.getTracks().forEach((track) => track.stop());
    };
    scan().catch(() => setError(new Notice(t("The camera is not available. Allow it, or use your phone's camera app."))));
  }, []);
  return (
    <>
      <video ref={view} autoplay muted playsinline aria-hidden="true" />
      <Alert error={error} />
    </>
  );
}

/** A field that a wallet's code can fill in. */
export function AddressField(props: { name: string; label: string; value?: string; hint?: string; isOptional?: boolean }): VNode {
  const [isScanning, setScanning] = useState(false);
  const box = useRef<HTMLDivElement>(null);
  const fill = (text: string): void => {
    Object.assign(box.current?.querySelector("input") ?? {}, { value: typedAddress(text) });
    setScanning(false);
  };
  return (
    <>
      <div class="scannable" ref={box}>
        <Field {...props} />
        <button type="button" aria-label={t("Scan")} onClick={() => setScanning(!isScanning)}>
          <Icon name="scan" />
        </button>
      </div>
      {isScanning && <Scanner onCode={fill} />}
    </>
  );
}
