// What the examples share: the connection, transactions that throw, creating an index, and running a demonstration.
"use strict";
const Redis = require("ioredis");

// Runs a MULTI and returns its replies. ioredis reports a failed command in its result instead of throwing.
async function commit(transaction) {
  return (await transaction.exec()).map(([error, reply]) => {
    if (error) throw error;
    return reply;
  });
}

// Runs FT.CREATE with the words of `definition`, unless the index exists.
async function createIndex(redis, definition) {
  try {
    await redis.call("FT.CREATE", ...definition.split(/\s+/));
  } catch (error) {
    if (error.message !== "Index already exists") throw error;
  }
}

// Calls main(redis) with a connection to REDIS_URL. A service would let ioredis reconnect; a demonstration should end.
async function demonstrate(main, options = {}) {
  const redis = new Redis(process.env.REDIS_URL || "redis://127.0.0.1:6379", { retryStrategy: null, ...options });
  redis.on("error", (error) => console.error(`${error.message}. Start Torc with "make run", or set REDIS_URL.`));
  try {
    await main(redis);
  } catch (error) {
    console.error(error.message);
    process.exitCode = 1;
  } finally {
    redis.disconnect();
  }
}

module.exports = { commit, createIndex, demonstrate };
