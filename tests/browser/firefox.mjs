// A customer in the oldest supported Firefox, driven through WebDriver.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";

const tools = new URL("../../target/tools/firefox/bin/", import.meta.url).pathname;
const TIMEOUT_MS = 120_000;

export class Firefox {
  static async start() {
    // The driver leads a process group, so that no browser outlives a failed test.
    const driver = spawn(`${tools}geckodriver`, ["--port=0", "--websocket-port=0"], { detached: true, stdio: ["ignore", "pipe", "ignore"] });
    process.on("exit", () => process.kill(-driver.pid));
    const [line] = await once(createInterface(driver.stdout), "line");

    const firefox = Object.assign(new Firefox(), { url: `http://${line.split(" ").at(-1)}/session` });
    const options = { binary: `${tools}FirefoxApp/firefox`, args: ["-headless"], prefs: { "network.proxy.type": 0, "network.dns.disabled": true } };
    const { sessionId } = await firefox.call("", { capabilities: { alwaysMatch: { "moz:firefoxOptions": options, timeouts: { implicit: TIMEOUT_MS } } } });
    firefox.url += `/${sessionId}`;
    await firefox.call("/window/rect", { width: 500, height: 1500 });
    return firefox;
  }

  async call(path, body = {}, method = "POST") {
    const { value } = await (await fetch(this.url + path, { method, headers: { "content-type": "application/json" }, body: JSON.stringify(body) })).json();
    if (value?.error) throw new Error(`${value.error}: ${value.message}`);
    return value;
  }

  async find(xpath) {
    const found = await this.call("/element", { using: "xpath", value: xpath }).catch(async (error) => {
      throw new Error(`${error.message}\n${await this.call("/execute/sync", { script: "return document.body.innerText", args: [] })}`);
    });
    return `/element/${Object.values(found)[0]}`;
  }

  open(url) {
    return this.call("/url", { url });
  }

  async tap(text, fields = {}) {
    for (const [name, keys] of Object.entries(fields)) await this.call(`${await this.find(`//*[@name="${name}"]`)}/value`, { text: keys });
    await this.call(`${await this.find(`//main//*[self::a or self::button or self::summary or self::label][contains(., "${text}")]`)}/click`);
  }

  async sees(...texts) {
    for (const text of texts) await this.find(`//main[contains(., "${text}")]`);
  }

  quit() {
    return this.call("", {}, "DELETE");
  }
}
