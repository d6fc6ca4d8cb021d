// Uses the gateway in AWS_ENDPOINT_URL with the JavaScript SDK, and from a page of another origin in Chromium.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { createRequire } from "node:module";

const require = createRequire(new URL("../../target/tools/browser/", import.meta.url));
const { S3, PutObjectCommand, GetObjectCommand } = require("@aws-sdk/client-s3");
const { getSignedUrl } = require("@aws-sdk/s3-request-presigner");

const server = createServer((_, response) => response.end("page")).listen(0, "127.0.0.1");
await once(server, "listening");
const origin = `http://127.0.0.1:${server.address().port}`;
const s3 = new S3();
const object = { Bucket: "web", Key: "小票/1.txt" };
await s3.createBucket({ Bucket: "web" });
await s3.putObject({ ...object, Body: "from the server" });
const urls = {
  put: await getSignedUrl(s3, new PutObjectCommand({ ...object, Metadata: { till: "7" }, Tagging: "kind=receipt" })),
  get: await getSignedUrl(s3, new GetObjectCommand(object)),
};

const browser = await require("playwright-core").chromium.launch({ executablePath: "/usr/bin/chromium-headless-shell", args: ["--no-sandbox", "--disable-gpu"] });
const page = await browser.newPage();
await page.goto(origin);
const upload = () =>
  page.evaluate(async ({ put, get }) => {
    const stored = await fetch(put, { method: "PUT", body: "来自浏览器", headers: { "content-type": "text/x-receipt" } });
    return { etag: stored.headers.get("etag"), text: await (await fetch(get)).text() };
  }, urls);
await assert.rejects(upload, /Failed to fetch/);
const rule = { AllowedOrigins: [origin], AllowedMethods: ["GET", "PUT"], AllowedHeaders: ["*"], ExposeHeaders: ["ETag"] };
await s3.putBucketCors({ Bucket: "web", CORSConfiguration: { CORSRules: [rule] } });
const seen = await upload();
await browser.close();
server.close();

const stored = await s3.getObject(object);
assert.deepEqual(seen, { etag: stored.ETag, text: "来自浏览器" });
assert.equal(await stored.Body.transformToString(), seen.text);
assert.deepEqual([stored.Metadata, stored.TagCount, stored.ContentType], [{ till: "7" }, 1, "text/x-receipt"]);
