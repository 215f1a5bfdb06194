// Sessions that expire when they are not used, with a logout on all devices. See docs/tutorials/session-store.md.
"use strict";
const crypto = require("node:crypto");
const { commit, demonstrate } = require("./common");

const TTL_S = 1800;
const sessionKey = (id) => `sess:${id}`;
const userKey = (user) => `sessions-of:${user}`;

async function login(redis, user) {
  const id = crypto.randomBytes(16).toString("hex");
  const session = JSON.stringify({ user, cart: [] });
  await commit(redis.multi().set(sessionKey(id), session, "EX", TTL_S).sadd(userKey(user), id));
  await forgetExpired(redis, user);
  return id;
}

async function forgetExpired(redis, user) {
  for (const id of await redis.smembers(userKey(user))) {
    if (!(await redis.exists(sessionKey(id)))) await redis.srem(userKey(user), id);
  }
}

async function load(redis, id, ttlS = TTL_S) {
  return JSON.parse(await redis.getex(sessionKey(id), "EX", ttlS));
}

async function save(redis, id, session, ttlS = TTL_S) {
  return (await redis.set(sessionKey(id), JSON.stringify(session), "XX", "EX", ttlS)) === "OK";
}

async function logoutEverywhere(redis, user) {
  const ids = await redis.smembers(userKey(user));
  if (ids.length === 0) return 0;
  const [ended] = await commit(redis.multi().del(ids.map(sessionKey)).srem(userKey(user), ids));
  return ended;
}

async function main(redis) {
  const laptop = await login(redis, "ada");
  const phone = await login(redis, "ada");
  const session = await load(redis, laptop);
  session.cart.push("book");
  await save(redis, laptop, session);
  console.log("laptop:", JSON.stringify(await load(redis, laptop)));
  console.log("phone:", JSON.stringify(await load(redis, phone)));
  console.log("sessions ended:", await logoutEverywhere(redis, "ada"));
  console.log("a late save succeeds:", await save(redis, laptop, session));
  console.log("laptop:", await load(redis, laptop));
}

module.exports = { login, load, save, logoutEverywhere };
if (require.main === module) demonstrate(main);
