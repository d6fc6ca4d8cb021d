// Saves the browser storage of a till screen with a queued award, and of a customer's wallet. record.sh runs it.
import { writeFileSync } from "node:fs";
import { keyOf, net, run, wmall } from "../../browser/driver.mjs";
import { Phone, origin } from "../../browser/phone.mjs";

await run(async () => {
  const till = await Phone.create("en-GB");
  await till.page.goto(`${origin}/app/till`);
  await till.approve("Continue");
  wmall("member", "staff", "set", await till.code(), "--right", "till", "--daily-limit", "9000", "--key", keyOf("merchant-1"));
  await till.tap("Work for Tea House");
  await till.tab("Award");
  await till.tap("Award points", { amount: "800" });

  const wallet = await Phone.create("en-GB");
  await wallet.page.goto(await till.code());
  await wallet.approve("Collect my points");
  await wallet.sees("Collected", "800 Tea House points");
  await till.tap("Next customer");

  await till.context.setOffline(true);
  await till.tap("Award points", { amount: "55", customer: process.env.BUYER });
  await till.sees("Saved on this till. It is sent when the connection returns.");

  for (const [name, phone] of Object.entries({ till, wallet })) {
    writeFileSync(`${net}/../saved/${name}.storage.json`, JSON.stringify(await phone.context.storageState()));
  }
});
