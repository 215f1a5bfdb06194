// Fills a BullMQ queue with BACKLOG jobs, and then works on it until it is killed. Each job adds another, so the backlog stays.
"use strict";
const { Queue, Worker } = require("bullmq");

const BULK = 1000;
const connection = { host: "127.0.0.1", port: Number(process.env.TORC_PORT) };
const queue = new Queue("mail", { connection });
const data = { text: "j".repeat(200) };

function fail(error) {
  console.error(error);
  process.exit(1);
}

// Copies of one job take far less time than add().
async function fill(backlog) {
  const client = await queue.getBackend().client;
  const fields = await client.hgetall(queue.toKey((await queue.add("send", data)).id));
  for (let filled = 1; filled < backlog; filled += BULK) {
    const ids = Array.from({ length: Math.min(BULK, backlog - filled) }, (_, i) => filled + 1 + i);
    await client.pipeline(ids.map((id) => ["hset", queue.toKey(id), fields])).lpush(queue.toKey("wait"), ids).exec();
  }
  await client.set(queue.toKey("id"), backlog);
}

async function main() {
  await fill(Number(process.env.BACKLOG));
  const worker = new Worker("mail", async () => void (await queue.add("send", data)), { connection, concurrency: 8 });
  worker.on("error", fail).on("failed", (_, error) => fail(error));
}

main().catch(fail);
