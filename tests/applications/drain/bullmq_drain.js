// BullMQ's producer and worker; see tests/lib/jobs.py.
"use strict";
const fs = require("fs");
const readline = require("readline");
const timers = require("timers/promises");
const { Queue, Worker } = require("bullmq");

const BULK = 100;
const url = new URL(process.env.REDIS_URL);
const connection = { host: url.hostname, port: Number(url.port), password: url.password || undefined };

function fail(error) {
  console.error(error);
  process.exit(1);
}

async function produce() {
  const queue = new Queue("mail", { connection, defaultJobOptions: { removeOnComplete: true } });
  for await (const line of readline.createInterface({ input: process.stdin })) {
    for (let [first, limit] = line.split(" ").map(Number); first < limit; first += BULK) {
      await queue.addBulk(Array.from({ length: Math.min(BULK, limit - first) }, (_, i) => ({ name: "record", data: { number: first + i } })));
    }
    console.log("added", line.split(" ")[1]);
  }
  await queue.close();
}

const record = async (job) => fs.appendFileSync(process.env.DONE, `${job.data.number}\n`);

if (process.argv[2] === "work" && process.env.REALISTIC) {
  new Worker("mail", (job) => timers.setTimeout(40, job).then(record), { connection }).on("error", console.error);
} else if (process.argv[2] === "work") {
  new Worker("mail", record, { connection, concurrency: 4 }).on("error", fail).on("failed", (_, error) => fail(error));
} else {
  produce().catch(fail);
}
