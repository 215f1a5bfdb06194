// A program whose one ioredis connection serves its sessions, and a producer or worker of Bull or BullMQ.
//     node shared_connection.js bull|bullmq producer|worker|reconnector SESSION_KEY
// A reconnector is a worker that loses its connection once it has taken its jobs.
// Each line of the input adds a job, or lets the worker finish its jobs. The output has a line for each event.
"use strict";
const Redis = require("ioredis");
const readline = require("readline");

const [library, role, sessionKey] = process.argv.slice(2);
const open = () => new Redis(process.env.REDIS_URL, { maxRetriesPerRequest: null, enableReadyCheck: false });
const connection = open();
const name = `${library}-${role}`;
const input = readline.createInterface({ input: process.stdin });
const mayFinish = new Promise((resolve) => input.once("line", resolve));
const report = (error) => console.log("error", error.message);
let begun = 0;

async function work(job) {
  if (role === "reconnector" && ++begun === 2) await new Promise((resolve) => connection.once("ready", resolve).disconnect(true));
  console.log("begun", job.id);
  await mayFinish;
}

function openQueue() {
  if (library === "bullmq") return new (require("bullmq").Queue)(name, { connection });
  return new (require("bull"))(name, { createClient: (kind) => (kind === "client" ? connection : open()) });
}

function startWorker(queue) {
  if (library === "bullmq") return new (require("bullmq").Worker)(name, work, { connection, concurrency: 2 }).on("error", report);
  queue.process(2, work);
  return queue;
}

async function main() {
  const queue = openQueue().on("error", report);
  const add = () => (library === "bullmq" ? queue.add("job", {}) : queue.add({}));
  for (let i = 0; i < 3; i++) await add();
  if (library === "bullmq") await queue.addBulk([{ name: "job", data: {} }]);
  else await queue.addBulk([{ data: {} }]);
  if (role !== "producer") startWorker(queue).on("completed", (job) => console.log("completed", job.id));
  else input.on("line", () => add().then(() => console.log("added"), report));
  setInterval(() => connection.get(sessionKey).then(() => console.log("session"), report), 100);
}

main();
