"use strict";
// Replaces the sections that have changed, and says so when no news come.
const main = document.querySelector("main[data-live], main[data-poll]");
const silence = document.getElementById("silence");
// News come every few seconds. A node that is frozen or cut off closes no connection.
const SILENT_AFTER_MS = 10_000;
const FOCUSABLE = "a[href], [tabindex]";
const POLL_MS = 2_000;
let heard = new Date();

function showSilence(isSilent) {
  document.body.classList.toggle("stale", isSilent);
  if (isSilent && silence.hidden) {
    silence.textContent = `◆ ${silence.dataset.text ?? "No answer since {}: this is the state of then."}`.replace("{}", heard.toLocaleTimeString());
  }
  silence.hidden = !isSilent;
}

// Keeps the reader's place: the focus, and how far tables are scrolled.
function replace(shown, section) {
  const places = [...shown.querySelectorAll(FOCUSABLE)].map((old) => [old === document.activeElement, old.scrollLeft, old.scrollTop]);
  shown.replaceWith(document.adoptNode(section));
  section.querySelectorAll(FOCUSABLE).forEach((element, at) => {
    const [hasFocus, left, top] = places[at] ?? [];
    if (left || top) element.scrollTo(left, top);
    if (hasFocus) element.focus({ preventScroll: true });
  });
}

function showLocalTimes(page) {
  for (const cell of page.querySelectorAll("[data-ms]")) {
    const time = new Date(Number(cell.dataset.ms));
    if (!isNaN(time)) cell.textContent = time.toLocaleString(undefined, { hourCycle: "h23" });
  }
}

function show(html) {
  heard = new Date();
  showSilence(false);
  const news = new DOMParser().parseFromString(html, "text/html");
  showLocalTimes(news);
  for (const section of news.querySelectorAll("section[id], [data-part]")) {
    const shown = document.getElementById(section.id);
    if (shown && !shown.isEqualNode(section)) replace(shown, section);
  }
  return news;
}

// Fetches the page again, for as long as it asks for that.
async function poll() {
  try {
    if (!document.hidden) {
      const response = await fetch(location.href, { signal: AbortSignal.timeout(SILENT_AFTER_MS) });
      if (!response.ok) throw new Error(response.statusText);
      if (!show(await response.text()).querySelector("main[data-poll]")) return;
    }
  } catch {
    showSilence(true);
  }
  setTimeout(poll, POLL_MS);
}

showLocalTimes(document);
if (main?.dataset.live) {
  const source = new EventSource(main.dataset.live);
  let timer = setTimeout(showSilence, SILENT_AFTER_MS, true);
  source.onerror = () => showSilence(true);
  source.onmessage = (event) => {
    clearTimeout(timer);
    timer = setTimeout(showSilence, SILENT_AFTER_MS, true);
    show(event.data);
  };
} else if (main) {
  setTimeout(poll, POLL_MS);
}
