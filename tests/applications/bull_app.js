// Bull with its default key names. Its scripts make up the keys of jobs.
"use strict";
const Queue = require("bull");
const { assert, port, test, until, run } = require("../interop/check");

const open = [];
function queue(name) {
  open.push(new Queue(name, { redis: { port, host: "127.0.0.1" } }));
  return open.at(-1);
}

test("each job is done once by one of two workers", async () => {
  const jobs = queue("sums");
  const done = [];
  await jobs.addBulk(Array.from({ length: 50 }, (_, i) => ({ data: { number: i } })));
  await Promise.all(Array.from({ length: 50 }, (_, i) => jobs.add({ number: 50 + i })));
  for (const worker of [queue("sums"), queue("sums")]) worker.process(4, async (job) => void done.push(job.data.number));
  await until("all to be done", async () => (await jobs.getCompletedCount()) === 100, 60000);
  assert.deepEqual(done.sort((a, b) => a - b), Array.from({ length: 100 }, (_, i) => i));
  assert.equal((await jobs.clean(0, "completed")).length + (await jobs.getCompletedCount()), 100);
}, 90000);

test("a delay, a retry and a failure", async () => {
  const jobs = queue("troubles");
  jobs.process(async (job) => {
    if (job.attemptsMade < job.data.failures) throw new Error("not yet");
    return job.attemptsMade;
  });
  assert.equal(await (await jobs.add({ failures: 0 }, { delay: 100 })).finished(), 0);
  assert.equal(await (await jobs.add({ failures: 2 }, { attempts: 3 })).finished(), 2);
  await assert.rejects((await jobs.add({ failures: 9 })).finished(), /not yet/);
}, 60000);

run(() => Promise.all(open.map((jobs) => jobs.close())));
