// Bull's producer and worker; see tests/lib/jobs.py.
"use strict";
const fs = require("fs");
const readline = require("readline");
const Queue = require("bull");

const BULK = 100;

function fail(error) {
  console.error(error);
  process.exit(1);
}

const queue = new Queue("mail", process.env.REDIS_URL, { defaultJobOptions: { removeOnComplete: true } });
queue.on("error", fail).on("failed", (_, error) => fail(error));

async function produce() {
  for await (const line of readline.createInterface({ input: process.stdin })) {
    for (let [first, limit] = line.split(" ").map(Number); first < limit; first += BULK) {
      await queue.addBulk(Array.from({ length: Math.min(BULK, limit - first) }, (_, i) => ({ data: { number: first + i } })));
    }
    console.log("added", line.split(" ")[1]);
  }
  await queue.close();
}

if (process.argv[2] === "work") {
  queue.process(4, async (job) => fs.appendFileSync(process.env.DONE, `${job.data.number}\n`));
} else {
  produce().catch(fail);
}
