// ioredis has no cache of its own: one connection is subscribed, and the others redirect their invalidations to it.
"use strict";
const Redis = require("ioredis");
const { assert, port, test, until, run } = require("../check");
const { localCache } = require("../../../examples/cache");

const listener = new Redis({ port, host: "127.0.0.1", protocol: 2 });
const reader = new Redis({ port, host: "127.0.0.1" });
const writer = new Redis({ port, host: "127.0.0.1" });
let asked = 0;

const get = reader.get.bind(reader);
reader.get = (key) => {
  asked++;
  return get(key);
};

test("a listener in RESP3 is refused", () => assert.rejects(localCache(reader, writer), /protocol: 2/));

test("another connection hears what changed", async () => {
  await writer.flushall();
  const { get: read, values: cache } = await localCache(reader, listener);
  for (let i = 0; i < 50; i++) await writer.set(`page:${i}`, "old");
  for (let round = 0; round < 3; round++) for (let i = 0; i < 50; i++) assert.equal(await read(`page:${i}`), "old");
  assert.equal(asked, 50);
  for (let i = 0; i < 50; i++) await writer.set(`page:${i}`, "new");
  for (let i = 0; i < 50; i++) await until(`page ${i} is new`, async () => (await read(`page:${i}`)) === "new");
  await writer.flushall();
  await until("all is forgotten", () => cache.size === 0);
});

run(async () => {
  await Promise.all([listener.quit(), reader.quit(), writer.quit()]);
});
