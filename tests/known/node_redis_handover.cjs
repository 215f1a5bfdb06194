// node-redis in cluster mode writes until a write fails. At a line on its input, it prints "no error" if none has, and exits.
"use strict";
const { once } = require("node:events");
const { createCluster } = require("redis");

async function write(cluster) {
  for (;;) await cluster.incr("count");
}

async function main() {
  const cluster = createCluster({ rootNodes: [{ url: `redis://${process.env.SERVER}` }] });
  await cluster.on("error", () => {}).connect();
  console.log("connected");
  const line = once(process.stdin, "data");
  console.log(await Promise.race([write(cluster).catch((error) => `failed: ${error.message}`), line.then(() => "no error")]));
  await line;
  process.exit(0);
}

main();
