// node-redis with its own client-side cache.
"use strict";
const { BasicClientSideCache, createClient } = require("redis");
const { assert, port, test, until, run } = require("../check");

const cache = new BasicClientSideCache({ ttl: 0, maxEntries: 0 });
const reader = createClient({ socket: { port, host: "127.0.0.1" }, clientSideCache: cache });
const writer = createClient({ socket: { port, host: "127.0.0.1" } });
reader.on("error", () => {});
writer.on("error", () => {});

test("what was read is not asked for again until it changes", async () => {
  await Promise.all([reader.connect(), writer.connect()]);
  await writer.flushAll();
  await writer.set("price", "5");
  assert.equal(await reader.get("price"), "5");
  for (let i = 0; i < 100; i++) assert.equal(await reader.get("price"), "5");
  const { hitCount, missCount } = cache.stats();
  assert.deepEqual([hitCount, missCount], [100, 1]);
  await writer.set("price", "6");
  await until("the new price is seen", async () => (await reader.get("price")) === "6");
});

test("many keys, written all the time, are right in the end", async () => {
  const keys = Array.from({ length: 200 }, (_, i) => `stock:${i}`);
  for (let round = 1; round <= 20; round++) {
    const reads = keys.map((key) => reader.get(key));
    await Promise.all([...keys.map((key, i) => (i % round ? writer.incr(key) : writer.hSet(`{${key}}h`, "f", round))), ...reads]);
  }
  const truth = await Promise.all(keys.map((key) => writer.get(key)));
  await until("all are right", async () => {
    const seen = await Promise.all(keys.map((key) => reader.get(key)));
    return seen.every((value, i) => value === truth[i]);
  });
  const before = cache.stats().missCount;
  assert.deepEqual(await Promise.all(keys.map((key) => reader.get(key))), truth);
  assert.equal(cache.stats().missCount, before);
});

run(async () => {
  await Promise.all([reader.close(), writer.close()]);
});
