// Drives the explorer and the wallets of a devnet in Chromium: `node SCRIPT WMALL DEVNET-DIRECTORY`.
// With WMALL_SCREENSHOTS, each inspected page is saved in that directory at desktop and phone width.
import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { createInterface } from "node:readline";

const require = createRequire(new URL("../../target/tools/browser/", import.meta.url));
const { chromium } = require("playwright-core");
const axe = readFileSync(require.resolve("axe-core/axe.min.js"), "utf8");

export const [program, net] = process.argv.slice(2);
export const explorer = readFileSync(`${net}/explorer.url`, "utf8").trim();
export const browser = await chromium.launch({ executablePath: "/usr/bin/chromium-headless-shell", args: ["--no-sandbox", "--disable-gpu", `--host-resolver-rules=MAP localhost ${new URL(explorer).hostname}`] });
export const problems = [];
const config = ["--config", `${net}/client.toml`];
const inspected = new Set();
export { axe };
const DESKTOP = { width: 1100, height: 800 };

export const wmall = (...args) => execFileSync(program, [...config, ...args], { encoding: "utf8", stdio: "pipe" }).trim();
export const keyOf = (name) => `${net}/accounts/${name}.key`;
export const addressOf = (name) => wmall("chain", "key", "show", keyOf(name)).match(/wmall1\w+/)[0];

/** One person's browser, at the explorer or at a wallet. */
export class User {
  static async at(url, locale = "en-GB") {
    const user = new User();
    user.origin = new URL(url).origin;
    user.page = await (await browser.newContext({ viewport: DESKTOP, locale, timezoneId: "Asia/Shanghai" })).newPage();
    user.page.setDefaultTimeout(90_000);
    // Chromium logs the status of an error page, which the tests request on purpose.
    const isExpected = (message) => message.location().url === user.page.url() && /status of 4/.test(message.text());
    user.page.on("console", (message) => message.type() === "error" && !isExpected(message) && problems.push(`${message.text()} ${message.location().url}`));
    user.page.on("pageerror", (error) => problems.push(String(error)));
    user.page.on("request", (request) => request.url().startsWith(user.origin) || problems.push(request.url()));
    await user.page.goto(url);
    return user;
  }

  static withWallet(...options) {
    return User.withWalletIn("en-GB", ...options);
  }

  static async withWalletIn(locale, ...options) {
    // A party of the devnet uses its own token.
    const party = /accounts\/(merchant-\d|arbiter|operator)\.key/.exec(options.join(" "))?.[1];
    const own = party ? ["--config", `${net}/parties/${party}/client.toml`] : config;
    const wallet = spawn(program, [...own, "wallet", "open", ...options], { stdio: ["ignore", "pipe", "ignore"] });
    process.on("exit", () => wallet.kill());
    const [link] = await once(createInterface(wallet.stdout), "line");
    return Object.assign(await User.at(link, locale), { link });
  }

  /** Signs in at the explorer. `sign` returns the response to a challenge. */
  static async signedIn(sign) {
    const user = await User.at(`${explorer}/login`);
    await user.inspect("sign-in");
    await user.submit("Sign in", { response: await sign(await user.page.textContent("#challenge")) });
    return user;
  }

  async open(path) {
    return (await this.page.goto(this.origin + path)).status();
  }

  async follow(name) {
    await this.page.getByRole("link", { name, exact: true }).first().click();
    await this.page.waitForLoadState();
  }

  async download(name) {
    const link = this.page.getByRole("link", { name, exact: true }).first();
    const [download] = await Promise.all([this.page.waitForEvent("download"), link.click()]);
    return download.path();
  }

  /** Fills in and sends the form that has this button. */
  async submit(button, fields = {}) {
    const form = this.page.locator("form", { has: this.page.getByRole("button", { name: button, exact: true }) });
    for (const [name, value] of Object.entries(fields)) {
      const input = form.locator(`[name="${name}"]`);
      const kind = await input.evaluate(({ type }) => type);
      await (kind === "file" ? input.setInputFiles(value) : kind === "select-one" ? input.selectOption(value) : input.fill(value));
    }
    await Promise.all([this.page.waitForNavigation(), form.locator("button").click()]);
  }

  async sees(...texts) {
    const shown = await this.page.textContent("main");
    texts.forEach((text) => assert.ok(shown.includes(text), `${this.page.url()} lacks "${text}": ${shown}`));
  }

  /** Reloads a page until it has a text. */
  async awaits(path, text) {
    await this.until(async () => {
      await this.open(path);
      return (await this.page.textContent("main")).includes(text);
    });
    await this.sees(text);
  }

  /** Reloads a page until it has an element. Pages do not reload themselves, and may lag behind a transaction. */
  async awaitsElement(path, locator) {
    await this.until(async () => {
      await this.open(path);
      return (await locator.count()) > 0;
    });
    assert.ok(await locator.count(), `${this.page.url()} lacks ${locator}`);
  }

  /** Waits up to two minutes for a condition. */
  async until(holds) {
    for (const end = Date.now() + 120_000; !(await holds()) && Date.now() < end; ) await this.page.waitForTimeout(500);
  }

  /** Follows the link to a form, and checks that the review of these values has this summary and a fee. */
  async review(link, fields, summary) {
    await this.follow(link);
    await this.inspect(`form ${link}`);
    await this.submit("Review", fields);
    await this.sees(summary, "Fee");
    await this.inspect("review");
  }

  /** Confirms a review, and returns the path of its outcome. */
  async confirm(outcome = "succeeded") {
    await this.submit("Sign and send");
    await this.page.getByText(/^(succeeded|repeated|failed|final|signed|imported)$/).first().waitFor();
    if (await this.page.getByRole("link", { name: "Show result" }).count()) await this.follow("Show result");
    await this.sees(outcome);
    return new URL(this.page.url()).pathname;
  }

  async act(path, link, fields, summary, outcome) {
    await this.awaitsElement(path, this.page.getByRole("link", { name: link, exact: true }));
    await this.review(link, fields, summary);
    return this.confirm(outcome);
  }

  /** Checks the first page of each kind for accessibility, injected markup and its width on a phone. */
  async inspect(kind) {
    const { page } = this;
    assert.equal(await page.locator("img:not(.photo), blink").count(), 0, `${kind} has a user's markup`);
    if (inspected.has(kind)) return;
    inspected.add(kind);
    await page.evaluate(axe);
    for (const [colorScheme, viewport] of [["dark", { width: 360, height: 740 }], ["light", DESKTOP]]) {
      await Promise.all([page.emulateMedia({ colorScheme }), page.setViewportSize(viewport)]);
      const { violations } = await page.evaluate("axe.run({ resultTypes: ['violations'] })");
      problems.push(...violations.map(({ id, nodes }) => `${kind}, ${colorScheme}: ${id}: ${nodes[0].html}`));
      const isClipped = () => [document.documentElement, ...document.querySelectorAll(".wide")].some((box) => box.scrollWidth > box.clientWidth);
      if (await page.evaluate(isClipped)) problems.push(`${kind} is clipped at ${viewport.width} pixels`);
      const path = `${process.env.WMALL_SCREENSHOTS}/${kind.replaceAll(/\W+/g, "-")}-${viewport.width}.png`;
      if (process.env.WMALL_SCREENSHOTS) await page.screenshot({ path, fullPage: true });
    }
  }
}

/** Runs the journeys, reports what went wrong, and exits. */
export async function run(journeys) {
  await journeys().catch((error) => problems.push(error.stack));
  await browser.close();
  problems.forEach((problem) => console.log(problem));
  process.exit(problems.length ? 1 : 0);
}
