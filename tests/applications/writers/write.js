// Writes items with BullMQ or express-session: write.js KIND COUNT. See tests/bench/library_memory.
"use strict";
const { randomBytes, randomInt, randomUUID } = require("crypto");
const { Queue } = require("bullmq");
const { RedisStore } = require("../../interop/connect_redis");
const { Cookie } = require("express-session");
const { createClient } = require("redis");

const url = process.env.REDIS_URL;
const token = () => randomBytes(24).toString("base64url");

async function jobs(count) {
  const queue = new Queue("mail", { connection: { url }, defaultJobOptions: { attempts: 3, backoff: { type: "exponential", delay: 1000 } } });
  for (let n = 0; n < count; n++) {
    await queue.add("receipt", { to: `user${n}@example.com`, order: randomUUID(), total: randomInt(99999) }, { delay: n % 5 ? 0 : 3600000 });
  }
}

async function sessions(count) {
  const store = new RedisStore({ client: await createClient({ url }).connect() });
  for (let n = 0; n < count; n++) {
    const cart = Array.from({ length: randomInt(4) }, () => ({ product: randomInt(99999), quantity: randomInt(1, 4) }));
    await store.set(token(), { cookie: new Cookie({ maxAge: 86400000 }), passport: { user: randomUUID() }, csrfSecret: token(), cart });
  }
}

({ jobs, sessions })[process.argv[2]](Number(process.argv[3])).then(() => process.exit(0));
