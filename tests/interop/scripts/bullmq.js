// BullMQ: jobs at once and later, again after a failure, in flows and at a limited rate; a worker that dies.
"use strict";
const { FlowProducer, Queue, QueueEvents, Worker } = require("bullmq");
const Redis = require("ioredis");
const { assert, port, test, until, run } = require("../check");

// A hash tag gives all keys one slot, so it works behind any proxy. In a deployment, the default prefix does too.
const prefix = process.env.TORC_UNTAGGED ? "bull" : "{bull}";
const connection = { port, host: "127.0.0.1", maxRetriesPerRequest: null };
const db = new Redis(connection);
const open = [];

function opened(thing) {
  thing.on("error", () => {});
  open.push(thing);
  return thing;
}
const queue = (name) => opened(new Queue(name, { connection, prefix }));
const worker = (name, work, options = {}) => opened(new Worker(name, work, { connection, prefix, ...options }));

test("a thousand jobs, each done once, with their results", async () => {
  await db.flushall();
  const jobs = queue("sums");
  const done = new Map();
  await jobs.addBulk(Array.from({ length: 1000 }, (_, i) => ({ name: "sum", data: { a: i, b: 1 } })));
  const workers = [1, 2, 3].map(() => worker("sums", async (job) => job.data.a + job.data.b, { concurrency: 10 }));
  for (const w of workers) w.on("completed", (job, result) => done.set(job.id, [...(done.get(job.id) || []), result]));
  await until("all to be done", async () => done.size === 1000, 60000);
  assert.equal(await jobs.getCompletedCount(), 1000);
  assert.deepEqual([...done.values()].flat().sort((a, b) => a - b), Array.from({ length: 1000 }, (_, i) => i + 1));
}, 90000);

test("priorities, and jobs of one id", async () => {
  const jobs = queue("order");
  for (const priority of [3, 1, 2]) await jobs.add("x", { priority }, { priority });
  await jobs.add("x", { priority: 0 }, { jobId: "one" });
  await jobs.add("x", { priority: 9 }, { jobId: "one" });
  const seen = [];
  worker("order", async (job) => void seen.push(job.data.priority));
  await until("all to be done", () => seen.length === 4);
  assert.deepEqual(seen, [0, 1, 2, 3]);
});

test("a delay, retries with growing pauses, and a failure for good", async () => {
  const jobs = queue("troubles");
  const events = opened(new QueueEvents("troubles", { connection, prefix }));
  await events.waitUntilReady();
  const tries = {};
  const began = Date.now();
  worker("troubles", async (job) => {
    tries[job.name] = (tries[job.name] || 0) + 1;
    if (job.name === "late") return Date.now() - began;
    if (job.name === "hopeless" || tries[job.name] < 3) throw new Error("not yet");
    return "at last";
  });
  const late = await jobs.add("late", {}, { delay: 300 });
  const again = await jobs.add("again", {}, { attempts: 3, backoff: { type: "exponential", delay: 20 } });
  const hopeless = await jobs.add("hopeless", {}, { attempts: 2 });
  assert.ok((await late.waitUntilFinished(events)) >= 300);
  assert.equal(await again.waitUntilFinished(events), "at last");
  await assert.rejects(hopeless.waitUntilFinished(events), /not yet/);
  assert.deepEqual(tries, { late: 1, again: 3, hopeless: 2 });
  assert.equal(await jobs.getFailedCount(), 1);
});

test("a job that repeats", async () => {
  const jobs = queue("ticks");
  let ticks = 0;
  worker("ticks", async () => void ticks++);
  await jobs.upsertJobScheduler("clock", { every: 50 }, { name: "tick" });
  await until("five ticks", () => ticks >= 5);
  assert.equal((await jobs.getJobSchedulers()).length, 1);
  assert.ok(await jobs.removeJobScheduler("clock"));
});

test("a flow: the parent runs when its children are done", async () => {
  const flows = opened(new FlowProducer({ connection, prefix }));
  let total;
  worker("parts", async (job) => job.data.size);
  worker("whole", async (job) => void (total = Object.values(await job.getChildrenValues()).reduce((a, b) => a + b)));
  await flows.add({ name: "whole", queueName: "whole", children: [1, 2, 4].map((size) => ({ name: "part", queueName: "parts", data: { size } })) });
  await until("the parent to run", () => total !== undefined);
  assert.equal(total, 7);
});

test("a rate limit", async () => {
  const jobs = queue("calls");
  const times = [];
  await jobs.addBulk(Array.from({ length: 9 }, () => ({ name: "call", data: {} })));
  worker("calls", async () => void times.push(Date.now()), { limiter: { max: 3, duration: 200 } });
  await until("all to be done", () => times.length === 9);
  assert.ok(times[8] - times[0] >= 350, `${times[8] - times[0]} ms`);
});

test("what a worker was at when it died is done by another", async () => {
  const jobs = queue("heirs");
  await jobs.add("x", {});
  const quick = { lockDuration: 300, stalledInterval: 100 };
  let begun = false;
  const dying = worker("heirs", () => new Promise(() => (begun = true)), { ...quick, skipLockRenewal: true, skipStalledCheck: true });
  await until("the first to take it", () => begun);
  await dying.close(true);
  let heir;
  worker("heirs", async (job) => void (heir = job.stalledCounter ?? 1), quick);
  await until("the second to do it", () => heir !== undefined);
});

test("pausing, cleaning and taking away leave nothing", async () => {
  const jobs = queue("gone");
  await jobs.pause();
  await jobs.addBulk(Array.from({ length: 50 }, () => ({ name: "x", data: {} })));
  assert.equal(await jobs.isPaused(), true);
  await jobs.drain();
  assert.equal(await jobs.count(), 0);
  await jobs.obliterate({ force: true });
  assert.deepEqual(await db.keys(`${prefix}:gone:*`), []);
});

run(async () => {
  await Promise.all(open.map((thing) => (thing instanceof Worker ? thing.close(true) : thing.close())));
  await db.quit();
});
