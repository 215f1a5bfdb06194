// redlock: one holder at a time, and a lock that is never released expires.
"use strict";
const Redlock = require("redlock");
const Redis = require("ioredis");
const { assert, port, test, run } = require("../check");

const db = new Redis({ port, host: "127.0.0.1" });
const locks = new Redlock([db], { retryCount: 500, retryDelay: 5, retryJitter: 5 });

test("twenty want it, and no two have it", async () => {
  await db.flushall();
  let inside = 0;
  let most = 0;
  await Promise.all(
    Array.from({ length: 20 }, async () => {
      const lock = await locks.lock("the lock", 5000);
      most = Math.max(most, ++inside);
      await db.ping();
      inside--;
      await lock.unlock();
    }),
  );
  assert.equal(most, 1);
  assert.equal(await db.exists("the lock"), 0);
});

test("it can be kept longer, and ends by itself", async () => {
  const lock = await locks.lock("another", 100);
  await lock.extend(300);
  const began = Date.now();
  const next = await locks.lock("another", 1000);
  assert.ok(Date.now() - began >= 250, `${Date.now() - began} ms`);
  await assert.rejects(lock.unlock());
  await next.unlock();
});

run(() => db.quit());
