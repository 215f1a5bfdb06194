// node-redis's client for time series.
"use strict";
const { deepEqual, equal } = require("node:assert/strict");
const { createClient } = require("redis");

async function use(client) {
  const { ts } = client;
  const keys = ["{a}", "{b}", "{c}"];
  for (const key of keys) await ts.create(key, { RETENTION: 1000, LABELS: { kind: "heat", floor: key === "{a}" ? "1" : "2" } });
  await ts.create("{a}:mean");
  await ts.createRule("{a}", "{a}:mean", "AVG", 20);
  for (const timestamp of [0, 10, 20]) await ts.mAdd(keys.map((key, n) => ({ key, timestamp, value: timestamp / 20 + n })));
  deepEqual(await ts.range("{a}:mean", "-", "+"), [{ timestamp: 0, value: 0.25 }]);
  equal(await ts.incrBy("{b}", 5, { TIMESTAMP: 30 }), 30);
  deepEqual(await ts.get("{b}"), { timestamp: 30, value: 7 });
  deepEqual(await ts.queryIndex("kind=heat"), keys);
  deepEqual((await ts.mGet("floor=2"))["{c}"].sample, { timestamp: 20, value: 3 });
  const floors = await ts.mRangeWithLabelsGroupBy(10, 10, "kind=heat", { label: "floor", REDUCE: "SUM" });
  deepEqual([floors["floor=2"].sources, floors["floor=2"].samples], [["{b}", "{c}"], [{ timestamp: 10, value: 4 }]]);
  equal(await ts.del("{c}", 0, 10), 2);
  equal((await ts.info("{c}")).totalSamples, 1);
  await client.flushAll();
}

async function main() {
  for (const RESP of [2, 3]) {
    const client = await createClient({ url: process.env.REDIS_URL, RESP }).connect();
    await use(client);
    await client.close();
  }
  console.log("passed");
}

main();
