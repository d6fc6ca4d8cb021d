"use strict";
// Replaces the sections that have changed, and says so when no news come.
const main = document.querySelector("main[data-live]");
const silence = document.getElementById("silence");
// News come every few seconds. A node that is frozen or cut off closes no connection.
const SILENT_AFTER_MS = 10_000;
const FOCUSABLE = "a[href], [tabindex]";
let heard = new Date();

function showSilence(isSilent) {
  document.body.classList.toggle("stale", isSilent);
  if (isSilent && silence.hidden) {
    silence.textContent = `◆ No answer since ${heard.toLocaleTimeString()}: this is the state of then.`;
  }
  silence.hidden = !isSilent;
}

// Keeps the reader's place: the focus, and how far tables are scrolled.
function replace(shown, section) {
  const places = [...shown.querySelectorAll(FOCUSABLE)].map((old) => [old === document.activeElement, old.scrollLeft]);
  shown.replaceWith(document.adoptNode(section));
  section.querySelectorAll(FOCUSABLE).forEach((element, at) => {
    const [hasFocus, scrolled] = places[at] ?? [];
    if (scrolled) element.scrollLeft = scrolled;
    if (hasFocus) element.focus({ preventScroll: true });
  });
}

if (main) {
  const source = new EventSource(main.dataset.live);
  let timer = setTimeout(showSilence, SILENT_AFTER_MS, true);
  source.onerror = () => showSilence(true);
  source.onmessage = (event) => {
    heard = new Date();
    showSilence(false);
    clearTimeout(timer);
    timer = setTimeout(showSilence, SILENT_AFTER_MS, true);
    const news = new DOMParser().parseFromString(event.data, "text/html");
    for (const section of news.querySelectorAll("section[id]")) {
      const shown = document.getElementById(section.id);
      if (shown && !shown.isEqualNode(section)) replace(shown, section);
    }
  };
}
