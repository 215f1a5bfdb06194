// node-redis in cluster mode writes KEY, waits for a line on its input, and then tries for fifteen seconds to write KEY again.
"use strict";
const { once } = require("events");
const { setTimeout } = require("timers/promises");
const { createCluster } = require("redis");

async function writeUntilAccepted(cluster) {
  while (!(await cluster.set(process.env.KEY, "2").catch(() => false))) await setTimeout(100);
  return "written";
}

async function main() {
  const cluster = createCluster({ rootNodes: [{ url: `redis://${process.env.SERVER}` }] });
  await cluster.on("error", () => {}).connect();
  await cluster.set(process.env.KEY, "1");
  console.log("connected");
  await once(process.stdin, "data");
  console.log(await Promise.race([writeUntilAccepted(cluster), setTimeout(15000, "not written")]));
  process.exit(0);
}

main();
