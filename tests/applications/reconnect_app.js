// A client and a subscriber of the library that its argument names, with the library's default settings: ioredis or node-redis.
//
// For each line on its input, it increments the key of that name, and prints "reply" with the count, or "failed".
// It prints "message" with each message of the channel that has the library's name.
"use strict";
const readline = require("readline");

const NAME = process.argv[2];
const show = (message) => console.log("message", message);
const ignore = () => {};

const LIBRARIES = {
  async ioredis() {
    const Redis = require("ioredis");
    const [client, subscriber] = [0, 1].map(() => new Redis(process.env.REDIS_URL).on("error", ignore));
    await subscriber.on("message", (_channel, message) => show(message)).subscribe(NAME);
    return client;
  },
  async "node-redis"() {
    const { createClient } = require("redis");
    const [client, subscriber] = await Promise.all([0, 1].map(() => createClient({ url: process.env.REDIS_URL }).on("error", ignore).connect()));
    await subscriber.subscribe(NAME, show);
    return client;
  },
};

async function main() {
  const client = await LIBRARIES[NAME]();
  for await (const key of readline.createInterface({ input: process.stdin })) {
    console.log(await client.incr(key).then((count) => `reply ${key} ${count}`, (error) => `failed ${key} ${error.message}`));
  }
}

main();
