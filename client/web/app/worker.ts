/** The service worker. It keeps the last copy of the app's files, so that the app opens without a connection. */

interface WorkerEvent extends Event {
  request: Request;
  waitUntil(work: Promise<unknown>): void;
  respondWith(response: Promise<Response>): void;
}

const FILES = ["", "till", "main.js", "style.css", "icon.png"].map((name) => `/app/${name}`);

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

addEventListener("install", (event) => (event as WorkerEvent).waitUntil(Promise.all(FILES.map(newest))));
addEventListener("fetch", (event) => {
  const { pathname } = new URL((event as WorkerEvent).request.url);
  if (FILES.includes(pathname)) (event as WorkerEvent).respondWith(newest(pathname));
});
