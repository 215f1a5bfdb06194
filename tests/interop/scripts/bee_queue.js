// Bee-Queue, over the client that it brings: jobs, delays, retries.
"use strict";
const BeeQueue = require("bee-queue");
const Redis = require("ioredis");
const { assert, port, test, until, run } = require("../check");

// A hash tag gives all keys one slot. The proxy of a deployment does not need it.
const prefix = process.env.TORC_UNTAGGED ? "bq" : "{bq}";
const db = new Redis({ port, host: "127.0.0.1" });
const open = [];

function queue(name) {
  const made = new BeeQueue(name, { prefix, redis: { port, host: "127.0.0.1" }, activateDelayedJobs: true, removeOnSuccess: true });
  made.on("error", () => {});
  open.push(made);
  return made;
}

test("five hundred jobs, each done once", async () => {
  await db.flushall();
  const jobs = queue("sums");
  const results = [];
  jobs.on("job succeeded", (id, result) => results.push(result));
  await jobs.ready();
  jobs.process(10, async (job) => job.data.a * 2);
  await jobs.saveAll(Array.from({ length: 500 }, (_, a) => jobs.createJob({ a })));
  await until("all results", () => results.length === 500);
  assert.deepEqual(results.sort((a, b) => a - b), Array.from({ length: 500 }, (_, a) => a * 2));
});

test("a delay and retries", async () => {
  const jobs = queue("later");
  let tries = 0;
  let late;
  const began = Date.now();
  jobs.process(async (job) => {
    if (job.data.late) return void (late = Date.now() - began);
    if (++tries < 3) throw new Error("not yet");
  });
  await jobs.createJob({ late: true }).delayUntil(began + 200).save();
  await jobs.createJob({}).retries(4).backoff("immediate").save();
  await until("both to be done", () => tries === 3 && late !== undefined);
  assert.ok(late >= 200, `${late} ms`);
});

run(async () => {
  await Promise.all(open.map((made) => made.close(1000)));
  await db.quit();
});
