// Unlocks and uses the till screen and the wallet that a release stored: `node stored.mjs WMALL DEVNET-DIRECTORY`.
import { net, run } from "./driver.mjs";
import { Phone, origin } from "./phone.mjs";

async function unlock(name, path) {
  const phone = await Phone.create("en-GB", { storageState: `${net}/../saved/${name}.storage.json` });
  await phone.page.goto(origin + path);
  await phone.approve("Unlock");
  return phone;
}

await run(async () => {
  const wallet = await unlock("wallet", "/app/");
  await wallet.sees("Tea House", "800");

  const till = await unlock("till", "/app/till");
  await till.tab("Award");
  await till.tap("Award points", { amount: "123" });
  await wallet.scan(till);
  await wallet.sees("123 Tea House points");
  await wallet.tab("Wallet");
  await wallet.sees("923");
});
