// A web server that sends all its requests over one connection of the library that its argument names: ioredis or node-redis.
//
// For the line "100 300" on its input, it serves the visits 100 to 299 concurrently, and then prints "added 300".
// A visit counts itself in keys of its own, and publishes its number. A subscriber appends the numbers to the file $DONE.
// The program exits at an error, a wrong reply or a lost connection. With $MAY_LOSE, a read may miss an acknowledged write.
"use strict";
const assert = require("assert");
const fs = require("fs");
const readline = require("readline");
const timers = require("timers/promises");

const NAME = process.argv[2];
const COUNT = "return redis.call('INCR', KEYS[1])";

function fail(error) {
  console.error(error ?? "the connection was closed");
  process.exit(1);
}

const record = (number) => fs.appendFileSync(process.env.DONE, `${number}\n`);

const LIBRARIES = {
  async ioredis() {
    const Redis = require("ioredis");
    const [client, subscriber] = [0, 1].map(() => new Redis(process.env.REDIS_URL).on("error", fail).on("close", fail));
    await subscriber.on("pmessage", (_pattern, _channel, number) => record(number)).psubscribe(`${NAME}:*`);
    client.defineCommand("count", { numberOfKeys: 1, lua: COUNT });
    return { client, script: (key) => client.count(key), exec: async (multi) => (await multi.exec()).map(([error, reply]) => error ?? reply) };
  },
  async "node-redis"() {
    const { createClient } = require("redis");
    const [client, subscriber] = await Promise.all([0, 1].map(() => createClient({ url: process.env.REDIS_URL }).on("error", fail).connect()));
    await subscriber.pSubscribe(`${NAME}:*`, record);
    return { client, script: (key) => client.eval(COUNT, { keys: [key] }), exec: (multi) => multi.exec() };
  },
};

async function visit({ client, script, exec }, number) {
  const key = (kind) => `${NAME}:${kind}:${number}`;
  const [limit, views, order, read] = await Promise.all([
    script(key("limit")), client.incr(key("views")), exec(client.multi().incr(key("orders")).incr(key("payments"))),
    client.get(key("views")), client.incr(`${NAME}:total`), client.publish(`${NAME}:news`, String(number))]);
  assert.deepStrictEqual([limit, views, order, read ?? (process.env.MAY_LOSE && "1")], [1, 1, [1, 1], "1"]);
}

async function main() {
  const library = await LIBRARIES[NAME]();
  for await (const line of readline.createInterface({ input: process.stdin })) {
    const [first, limit] = line.split(" ").map(Number);
    const visits = [];
    for (let number = first; number < limit; number++) {
      visits.push(visit(library, number).catch(fail));
      await timers.setTimeout(10);
    }
    Promise.all(visits).then(() => console.log("added", limit));
  }
}

main().catch(fail);
