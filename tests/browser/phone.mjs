// A phone with the wallet or the till screen. Tests name what they tap in English, whatever the phone's language.
import { readFileSync } from "node:fs";
import { axe, browser, explorer, problems } from "./driver.mjs";

const catalogue = readFileSync(new URL("../../client/web/explorer/assets/zh.tsv", import.meta.url), "utf8");
const CHINESE = Object.fromEntries(catalogue.split("\n").map((row) => row.split("\t")));
const PASSPHRASE = "correct 马 battery";
// A zone whose midnight is hours away, so that a test stays within one day of the shop.
const TIME_ZONE = Math.abs(new Date().getUTCHours() - 15) < 3 ? "America/New_York" : "Asia/Shanghai";
// Passkeys need a host name.
export const origin = `http://localhost:${new URL(explorer).port}`;

// Runs in the page: a camera that films `globalThis.scene`.
function camera() {
  globalThis.navigator.mediaDevices.getUserMedia = async () => {
    const canvas = Object.assign(document.createElement("canvas"), { width: 960, height: 960 });
    const stream = canvas.captureStream();
    const context = canvas.getContext("2d");
    context.rotate(0.1);
    const film = () => {
      context.fillRect(0, 0, 960, 960);
      if (globalThis.scene?.complete) context.drawImage(globalThis.scene, 200, 100, 640, 640);
      if (stream.active) setTimeout(film, 200);
    };
    film();
    return stream;
  };
}

export class Phone {
  taps = 0;

  static async create(locale, { hasPasskey = false, clockOffset = 0, storageState } = {}) {
    const context = await browser.newContext({ locale, storageState, viewport: { width: 360, height: 667 }, deviceScaleFactor: 2, isMobile: true, hasTouch: true, timezoneId: TIME_ZONE, reducedMotion: "reduce" });
    const page = await context.newPage();
    page.setDefaultTimeout(120_000);
    page.on("pageerror", (error) => problems.push(error.stack));
    page.on("console", (message) => /Content Security/.test(message.text()) && problems.push(message.text()));
    await page.addInitScript(camera);
    await page.addInitScript(`{ const now = Date.now; Date.now = () => now() + ${clockOffset}; }`);
    const devtools = await context.newCDPSession(page);
    if (hasPasskey) {
      await devtools.send("WebAuthn.enable");
      const options = { protocol: "ctap2", transport: "internal", hasResidentKey: true, hasUserVerification: true, isUserVerified: true, hasPrf: true };
      await devtools.send("WebAuthn.addVirtualAuthenticator", { options });
    }
    return Object.assign(new Phone(), { locale, hasPasskey, context, page, devtools });
  }

  t(text, ...values) {
    return (this.locale === "zh-CN" ? (CHINESE[text] ?? text) : text).replace(/\{(\d)\}/g, (_, index) => values[index]);
  }

  async explained(step) {
    return step.catch(async (error) => {
      error.stack += `\n${this.page.url()}: ${await this.page.textContent("body")}`;
      throw error;
    });
  }

  async tap(text, fields = {}) {
    const target = this.page.locator("main").locator("a, button, summary").filter({ hasText: this.t(text), visible: true }).first();
    await this.explained(target.waitFor());
    for (const [name, value] of Object.entries(fields)) {
      const input = this.page.locator(`[name="${name}"]`).filter({ visible: true });
      const kind = await input.evaluate(({ type }) => type);
      await (kind === "file" ? input.setInputFiles(value) : kind === "select-one" ? input.selectOption(value) : input.fill(value));
    }
    this.taps += 1 + Object.keys(fields).length;
    await this.explained(target.tap());
  }

  /** Replaces a field's text with real key presses. A barcode scanner ends its text with "\n". */
  async type(name, text) {
    await this.explained(this.page.locator(`[name="${name}"]`).tap());
    await this.page.keyboard.press("Control+A");
    await this.page.keyboard.press("Backspace");
    await this.page.keyboard.type(text);
  }

  async keypad(keys) {
    for (const key of keys) await this.explained(this.page.locator(".keys").getByText(key, { exact: true }).tap());
  }

  /** Taps a button that needs the passkey or the passphrase. The passkey's prompt counts as a tap. */
  async approve(button) {
    this.taps += Number(this.hasPasskey);
    await this.tap(button, this.hasPasskey ? {} : { passphrase: PASSPHRASE });
  }

  async tab(label) {
    const tab = this.page.locator("nav").getByRole("link", { name: this.t(label), exact: true });
    await this.explained(tab.tap());
    await tab.and(this.page.locator('[aria-current="page"]')).waitFor();
  }

  async sees(...texts) {
    for (const text of texts) await this.explained(this.page.locator("main", { hasText: this.t(text) }).waitFor());
  }

  code() {
    return this.explained(this.page.textContent(".qr desc"));
  }

  /** Films the other phone's code with the scanner that `open` starts. */
  async scan(other, open = () => this.tab("Scan")) {
    await other.explained(other.page.locator(".qr").evaluate((code) => code.scrollIntoView({ block: "center" })));
    const src = `data:image/png;base64,${(await other.explained(other.page.locator(".qr").screenshot())).toString("base64")}`;
    await this.page.evaluate(() => delete globalThis.scene);
    await open();
    await this.page.evaluate((src) => void (globalThis.scene = Object.assign(document.createElement("img"), { src })), src);
  }

  /** Checks a screen for accessibility and its width. With WMALL_SCREENSHOTS, saves it in that directory. */
  async inspect(kind) {
    const { page, locale } = this;
    await page.locator(".spinner").first().waitFor({ state: "detached" });
    if (process.env.WMALL_SCREENSHOTS) await page.screenshot({ path: `${process.env.WMALL_SCREENSHOTS}/${locale}-${kind}.png`, fullPage: true });
    if (await page.evaluate(() => document.documentElement.scrollWidth > 360)) problems.push(`${kind} is clipped in ${locale}`);
    const isCovered = () => {
      const [button, tabs] = ["main > form > .primary:not([hidden]), main > .primary", "nav"].map((query) => document.querySelector(query)?.getBoundingClientRect());
      return button && tabs && button.bottom > tabs.top;
    };
    if (kind.startsWith("till") && (await page.evaluate(isCovered))) problems.push(`the tabs cover the main button of ${kind} in ${locale}`);
    if (locale === "zh-CN") return;
    if (!(await page.evaluate("'axe' in globalThis"))) await page.evaluate(axe);
    const { violations } = await page.evaluate("axe.run({ resultTypes: ['violations'] })");
    problems.push(...violations.map(({ id, nodes }) => `${kind}: ${id}: ${nodes[0].html}`));
  }
}
