/** The service worker. It keeps the last copy of the app's files, so that the app opens without a connection. */

interface WorkerEvent extends Event {
  request: Request;
  data: string;
  waitUntil(work: Promise<unknown>): void;
  respondWith(response: Promise<Response>): void;
}

/** The files that each app needs. The owner's pages do not work without a connection. */
const FILES_BY_ROLE: Record<string, string[]> = {
  wallet: ["/app/", "/app/main.js", "/app/style.css", "/app/icon.png"],
  till: ["/app/till", "/app/till.js", "/app/style.css", "/app/icon.png"],
};
const FILES = Object.values(FILES_BY_ROLE).flat();

async function newest(path: string): Promise<Response> {
  const cache = await caches.open("app");
  const known = await cache.match(path, { ignoreVary: true });
  const fresh = fetch(path).then(async (response) => {
    if (!response.ok) return known ?? response;
    await cache.put(path, response.clone()).catch(() => undefined);
    return response;
  });
  return known
    ? Promise.race([fresh.catch(() => known), new Promise<Response>((resolve) => setTimeout(resolve, 4000, known))])
    : fresh;
}

// An older worker would keep the till's page without its script, so this one takes over at once.
declare function skipWaiting(): Promise<void>;
addEventListener("install", () => void skipWaiting());

// Each app sends its role when it starts, so that a customer never downloads the till.
addEventListener("message", (event: Event) => {
  const files = FILES_BY_ROLE[(event as WorkerEvent).data] ?? [];
  (event as WorkerEvent).waitUntil(Promise.all(files.map(newest)));
});
addEventListener("fetch", (event) => {
  const { pathname } = new URL((event as WorkerEvent).request.url);
  if (FILES.includes(pathname)) (event as WorkerEvent).respondWith(newest(pathname));
});
