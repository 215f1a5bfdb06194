// A cache in front of a slow database, and a second level in the application's own memory. See docs/tutorials/cache.md.
"use strict";
const { setTimeout: sleep } = require("node:timers/promises");
const { demonstrate } = require("./common");

const TTL_S = 300;

async function cached(redis, key, compute) {
  const hit = await redis.get(key);
  if (hit !== null) return hit;
  const value = await compute();
  await redis.set(key, value, "EX", TTL_S + Math.floor(Math.random() * 30));
  return value;
}

// Keeps what `reader` has read, until Torc tells `listener` that it has changed. Both connections are used for nothing else.
async function localCache(reader, listener) {
  if (listener.options.protocol !== 2) throw new Error("The listener needs protocol: 2, because ioredis drops invalidations in RESP3.");
  const values = new Map();
  let tracking = true;
  listener.on("message", (channel, keys) => {
    if (!keys) values.clear(); // after FLUSHALL or a failover
    else for (const key of keys.split(",")) values.delete(key); // ioredis joins the names with commas
  });
  for (const connection of [reader, listener]) {
    connection.once("close", () => {
      tracking = false;
      values.clear();
    });
  }
  const id = await listener.client("ID");
  await listener.subscribe("__redis__:invalidate");
  await reader.client("TRACKING", "ON", "REDIRECT", id);

  function get(key) {
    if (!tracking) return reader.get(key);
    if (!values.has(key)) {
      const reply = reader.get(key);
      values.set(key, reply);
      reply.catch(() => values.delete(key));
    }
    return values.get(key);
  }
  return { get, values };
}

async function main(redis) {
  const database = { price: "10", queries: 0 };
  const query = () => {
    database.queries++;
    return database.price;
  };
  await redis.del("price:book");
  for (let i = 0; i < 3; i++) await cached(redis, "price:book", query);
  console.log("database queries for three reads:", database.queries);

  database.price = "12";
  await redis.del("price:book");
  console.log("after a change:", await cached(redis, "price:book", query));

  const connections = [redis.duplicate(), redis.duplicate({ protocol: 2 })];
  try {
    const local = await localCache(...connections);
    console.log("local:", await local.get("price:book"));
    await redis.set("price:book", "15", "EX", TTL_S);
    while (local.values.has("price:book")) await sleep(1);
    console.log("local, after the invalidation:", await local.get("price:book"));
  } finally {
    for (const connection of connections) connection.disconnect();
  }
}

module.exports = { cached, localCache };
if (require.main === module) demonstrate(main);
