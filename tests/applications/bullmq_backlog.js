// BullMQ with its default key names and a long queue.
"use strict";
const { Queue, Worker } = require("bullmq");
const { assert, port, test, run } = require("../interop/check");

const BACKLOG = 100000;
const BULK = 1000;
const TAKEN = 300;
const TIMEOUT_MS = 900000;
const connection = { host: "127.0.0.1", port };
const queue = new Queue("mail", { connection });
const numbers = (first, length) => Array.from({ length }, (_, i) => first + i);
const counts = () => queue.getJobCounts("wait", "active", "completed", "failed");
const addBulk = (first) => queue.addBulk(numbers(first, BULK).map((number) => ({ name: "send", data: { number } })));

// Leaves the same jobs as addBulk(), for a fraction of the CPU.
async function copyBulk(first) {
  const client = await queue.getBackend().client;
  const fields = await client.hgetall(queue.toKey(1));
  const ids = numbers(first + 1, BULK);
  await Promise.all(ids.map((id) => client.hset(queue.toKey(id), { ...fields, data: JSON.stringify({ number: id - 1 }) })));
  await client.lpush(queue.toKey("wait"), ids);
  await client.incrby(queue.toKey("id"), BULK);
}

test("jobs are added to an empty queue and to a long one", async () => {
  await addBulk(0);
  for (let first = BULK; first < BACKLOG - BULK; first += BULK) await copyBulk(first);
  await addBulk(BACKLOG - BULK);
  assert.deepEqual(await counts(), { wait: BACKLOG, active: 0, completed: 0, failed: 0 });
}, TIMEOUT_MS);

test("a worker does the oldest jobs in order, while new ones arrive", async () => {
  const done = [];
  await new Promise((resolve, reject) => {
    const worker = new Worker("mail", async (job) => {
      await queue.add("send", { number: BACKLOG + job.data.number });
      if (done.push(job.data.number) === TAKEN) resolve(worker.close());
      return 2 * job.data.number;
    }, { connection });
    worker.on("error", reject).on("failed", (_, error) => reject(error));
  });
  assert.deepEqual(done, numbers(0, TAKEN));
  assert.deepEqual(await counts(), { wait: BACKLOG, active: 0, completed: TAKEN, failed: 0 });
  assert.ok((await queue.getCompleted()).every((job) => job.returnvalue === 2 * job.data.number));
}, TIMEOUT_MS);

test("drain() deletes all waiting jobs in one script", async () => {
  await queue.drain();
  assert.deepEqual(await counts(), { wait: 0, active: 0, completed: TAKEN, failed: 0 });
  assert.equal((await (await queue.getBackend().client).keys("bull:mail:[0-9]*")).length, TAKEN);
}, TIMEOUT_MS);

test("obliterate() deletes the queue with all its jobs", async () => {
  await addBulk(0);
  await queue.obliterate();
  assert.deepEqual(await (await queue.getBackend().client).keys("bull:*"), []);
}, TIMEOUT_MS);

run(() => queue.close());
