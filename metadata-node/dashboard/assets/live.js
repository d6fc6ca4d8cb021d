"use strict";
// Replaces the sections that have changed, and leaves the one alone in which the reader is.
const main = document.querySelector("main[data-live]");
if (main) {
  const source = new EventSource(main.dataset.live);
  const silence = document.getElementById("silence");
  source.onopen = () => {
    document.body.classList.remove("stale");
    silence.hidden = true;
  };
  source.onerror = () => {
    document.body.classList.add("stale");
    if (silence.hidden) {
      silence.textContent = `◆ No answer since ${new Date().toLocaleTimeString()}: this is the state of then.`;
      silence.hidden = false;
    }
  };
  source.onmessage = (event) => {
    const news = new DOMParser().parseFromString(event.data, "text/html");
    for (const section of news.querySelectorAll("section[id]")) {
      const shown = document.getElementById(section.id);
      if (shown && !shown.isEqualNode(section) && !shown.contains(document.activeElement)) {
        shown.replaceWith(document.adoptNode(section));
      }
    }
  };
}
