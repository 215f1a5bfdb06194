// rate-limiter-flexible, by both clients that it supports: no more requests than allowed, however many ask at once.
"use strict";
const { RateLimiterRedis } = require("rate-limiter-flexible");
const Redis = require("ioredis");
const { createClient } = require("redis");
const { assert, port, test, until, run } = require("../check");

const db = new Redis({ port, host: "127.0.0.1" });
const other = createClient({ socket: { port, host: "127.0.0.1" } });

for (const [name, client] of [["ioredis", db], ["node-redis", other]]) {
  test(`${name}: a hundred at once, ten may`, async () => {
    if (!other.isOpen) await other.connect();
    await db.flushall();
    const limiter = new RateLimiterRedis({ storeClient: client, useRedisPackage: client === other, points: 10, duration: 1 });
    const asked = await Promise.allSettled(Array.from({ length: 100 }, () => limiter.consume("somebody")));
    assert.equal(asked.filter((one) => one.status === "fulfilled").length, 10);
    const refused = asked.find((one) => one.status === "rejected").reason;
    assert.ok(refused.msBeforeNext > 0 && refused.msBeforeNext <= 1000, `${refused.msBeforeNext} ms`);
    assert.equal((await limiter.get("somebody")).consumedPoints, 100);
    await until("the next second", () => limiter.consume("somebody").then(() => true, () => false));
  });
}

run(async () => {
  await db.quit();
  await other.close();
});
