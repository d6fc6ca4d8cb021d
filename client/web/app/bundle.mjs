// Bundles each entry point with the translations that it uses: `node bundle.mjs DIRECTORY`.
import { readFileSync } from "node:fs";
import { build } from "esbuild";

const rows = readFileSync("../explorer/assets/zh.tsv", "utf8").split("\n");
const catalogue = new Map(rows.map((row) => row.split("\t")));

for (const entry of ["main.tsx", "till.tsx", "owner.tsx", "worker.ts", "style.css"]) {
  const options = {
    entryPoints: [entry],
    outdir: process.argv[2],
    bundle: true,
    minify: true,
    format: "esm",
    charset: "utf8",
    // `isSupported` in start.tsx, the HTML files and docs/business/guides/phone.md name the same browsers.
    target: ["chrome110", "safari16.4", "firefox115"],
    // @hpke/common imports `crypto` only where the platform has no Web Crypto.
    external: ["crypto"],
    legalComments: "none",
    banner: { js: '// Built from client/web/app by "make app". The licences of its libraries are in licences.txt.' },
  };

  const { metafile } = await build({ ...options, write: false, metafile: true });
  const sources = Object.keys(metafile.inputs).filter((path) => !path.includes("node_modules"));
  const calls = sources.flatMap((path) => [...readFileSync(path, "utf8").matchAll(/\bt\(\s*"([^"]*)"/g)]);
  const translations = calls.map(([, english]) => [english, catalogue.get(english)]).sort();

  await build({ ...options, define: { CHINESE: JSON.stringify(Object.fromEntries(translations)) } });
}
