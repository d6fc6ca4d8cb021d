// Looks at a dashboard as a reader does: look.cjs URL LINK PROGRAM ARGUMENT…
//
// URL is the dashboard, LINK signs in. Once the page is up, the program is run, which has data-1 end, and then with
// metadata-1 in its place, which serves the dashboard. Prints a line for each thing that is not as it should be, and
// nothing if all is well. With WMALL_SCREENSHOT the page is saved there.
"use strict";
const { execFileSync } = require("node:child_process");
const { chromium } = require("playwright-core");
const { source: axe } = require("axe-core");

const [url, link, program, ...rest] = process.argv.slice(2);
const LIMIT = 60_000;
const wrong = [];
const expect = (holds, what) => { if (!holds) wrong.push(what); };

// Judges a page in both colour schemes, and on a telephone.
async function judge(page, name) {
  await page.evaluate(axe);
  for (const colorScheme of ["light", "dark"]) {
    await page.emulateMedia({ colorScheme });
    const { violations } = await page.evaluate(() => axe.run({ resultTypes: ["violations"] }));
    violations.forEach(({ id, nodes }) => wrong.push(`${name}, axe, ${colorScheme}: ${id}: ${nodes[0].html}`));
  }
  await page.setViewportSize({ width: 360, height: 800 });
  const width = await page.evaluate(() => document.documentElement.scrollWidth);
  expect(width <= 360, `${name} is ${width} pixels wide on a telephone`);
  await page.setViewportSize({ width: 1100, height: 900 });
  await page.emulateMedia({ colorScheme: "light" });
}

// One page of each kind that links lead to: a node, the buckets, a bucket, a file, a block.
async function visit(context, first, look) {
  const page = await context.newPage();
  const [seen, open] = [new Set(), [first]];
  while (open.length > 0) {
    const address = open.shift();
    const parts = new URL(address).pathname.split("/");
    const kind = `${parts[1]} ${parts.length}`;
    if (seen.has(kind)) continue;
    seen.add(kind);
    expect((await page.goto(address)).ok(), `${address} does not load`);
    await look(page, address);
    open.push(...await page.$$eval("main a[href]:not([href*='/download?']), nav a[href]", (links) => links.map((link) => link.href)));
  }
  expect(seen.size >= 5, `links lead to no more than ${[...seen]}`);
  await page.close();
}

async function main() {
  const browser = await chromium.launch({ executablePath: "/usr/bin/chromium-headless-shell", args: ["--no-sandbox", "--disable-gpu"] });
  const context = await browser.newContext({ viewport: { width: 1100, height: 900 }, bypassCSP: true });
  const page = await context.newPage();
  page.setDefaultTimeout(LIMIT);
  expect((await page.goto(url)).status() === 401, "the page is shown to a stranger");
  let isServed = true;
  const listen = (message) => {
    if (isServed && message.type() === "error") wrong.push(`console: ${message.text()}`);
  };
  page.on("console", listen);
  page.on("pageerror", (error) => wrong.push(`script: ${error}`));
  page.on("request", (request) => {
    expect(new URL(request.url()).origin === new URL(url).origin || request.url().startsWith("data:"),
      `a request to ${request.url()}`);
  });
  expect((await page.goto(link)).ok(), "the link does not sign in");
  expect((await (await browser.newContext()).request.get(link)).status() === 401, "the link works twice");

  await page.waitForSelector('a[href^="/blocks/"]');
  await visit(context, url, judge);

  const cookies = await context.cookies();
  // The judge's own script needs a page without a policy. Here it is in force, and says what breaks it.
  const strict = await browser.newContext();
  await strict.addCookies(cookies);
  strict.on("console", listen);
  await visit(strict, url, async () => {});
  expect(cookies.every((cookie) => cookie.httpOnly && cookie.sameSite === "Lax"), "a script may read the cookie");
  const plain = await browser.newContext({ javaScriptEnabled: false });
  await plain.addCookies(cookies);
  const still = await plain.newPage();
  await still.goto(url);
  expect((await still.textContent("#nodes")).includes("data-1"), "without a script nodes are missing");

  // Without a reload: the news come by themselves.
  const end = (node) => execFileSync(program, rest.map((word) => (word === "data-1" ? node : word)));
  await page.focus("#nodes [tabindex]");
  end("data-1");
  const ended = Date.now();
  await page.waitForFunction(() => /data-1\s*\S*\s*suspect/.test(document.querySelector("#nodes").textContent));
  const shown = Date.now() - ended;
  expect(await page.evaluate(() => document.activeElement.matches("#nodes [tabindex]")), "news take the focus away");
  console.error(`the end of data-1 is shown after ${shown} ms`);
  // A screen of 1366 x 768 leaves about this much to the page.
  await page.setViewportSize({ width: 1366, height: 660 });
  for (const language of ["zh", "en"]) {
    await page.click(`a[href="/language/${language}"]`);
    await page.waitForSelector(`html[lang^="${language}"] .remedies`);
    const hidden = await page.$$eval("h1, #chunks, .causes > :first-child, #capacity, #map, #services",
      (all) => all.filter((one) => one.getBoundingClientRect().bottom > innerHeight).map((one) => one.id));
    expect(hidden.length === 0, `${language}: not on the first screen: ${hidden}`);
  }
  if (process.env.WMALL_SCREENSHOT) await page.screenshot({ path: process.env.WMALL_SCREENSHOT });
  // A stream that brings nothing and never ends.
  const deaf = await context.newPage();
  await deaf.route(/\/live\?/, () => {});
  await deaf.goto(url);
  await deaf.waitForSelector("#silence:not([hidden])", { timeout: LIMIT });
  isServed = false;
  end("metadata-1");
  await page.waitForFunction(() => /No answer since/.test(document.querySelector("#silence:not([hidden])")?.textContent));
  await browser.close();
}

main().catch((error) => wrong.push(String(error))).finally(() => {
  wrong.forEach((line) => console.log(line));
  process.exit(wrong.length ? 1 : 0);
});
