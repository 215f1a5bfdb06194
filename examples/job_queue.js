// A job queue that loses no job when a worker dies. See docs/tutorials/job-queue.md.
"use strict";
const { demonstrate } = require("./common");

const QUEUE = "jobs";
const processingKey = (worker) => `processing:${worker}`;

async function enqueue(redis, job) {
  await redis.lpush(QUEUE, job);
}

// Returns false if no job came within waitS seconds.
async function workOnce(redis, worker, handle, waitS = 1) {
  const job = await redis.blmove(QUEUE, processingKey(worker), "RIGHT", "LEFT", waitS);
  if (job === null) return false;
  await handle(job);
  const removed = await redis.lrem(processingKey(worker), 1, job);
  if (removed !== 1) throw new Error(`${job} was requeued while ${worker} was working on it`);
  return true;
}

async function requeue(redis, worker) {
  let count = 0;
  while ((await redis.lmove(processingKey(worker), QUEUE, "LEFT", "RIGHT")) !== null) count++;
  return count;
}

async function main(redis) {
  await redis.del(QUEUE, processingKey("worker-1"), processingKey("worker-2"));
  for (const job of ["mail:ada", "mail:bob", "mail:cy"]) await enqueue(redis, job);

  const crash = (job) => Promise.reject(new Error(`worker-1 crashed during ${job}`));
  await workOnce(redis, "worker-1", crash).catch((error) => console.log(error.message));
  console.log("requeued:", await requeue(redis, "worker-1"));

  while (await workOnce(redis, "worker-2", (job) => console.log("worker-2 did", job), 0.2));
  console.log("jobs left:", await redis.llen(QUEUE));
}

module.exports = { enqueue, workOnce, requeue };
if (require.main === module) demonstrate(main);
