// A stock ethers client, with the node's first account: `node ethers.mjs URL CONTRACT FUNCTION ARGUMENT...`.
// Without a contract, it deploys the test coin and prints its address.

import { readFileSync } from "node:fs";

import { Contract, ContractFactory, JsonRpcProvider } from "ethers";

const [url, address, name, ...values] = process.argv.slice(2);
const provider = new JsonRpcProvider(url, undefined, { pollingInterval: 50, cacheTimeout: -1 });
const signer = await provider.getSigner(0);
if (address) {
  const abi = ["function transfer(address,uint256) returns (bool)", "function setBlocked(address,bool)"];
  await (await new Contract(address, abi, signer)[name](...values)).wait();
} else {
  const coin = await new ContractFactory([], readFileSync(new URL("../build/Coin.bin", import.meta.url)), signer).deploy();
  console.log((await coin.waitForDeployment()).target);
}
provider.destroy();
