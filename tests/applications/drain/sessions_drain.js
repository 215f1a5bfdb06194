// A web server with express-session and connect-redis, and its visitors; see tests/lib/jobs.py.
// A job is one HTTP request. It reads its session and renews the TTL, and one in ten changes the session.
"use strict";
const assert = require("assert");
const { once } = require("events");
const fs = require("fs");
const http = require("http");
const readline = require("readline");
const { RedisStore } = require("../../interop/connect_redis");
const session = require("express-session");
const { createClient } = require("redis");

const VISITORS = 20;
const CHANGES_PER_SESSION = 5;

async function serve() {
  const store = new RedisStore({ client: await createClient({ url: process.env.REDIS_URL }).connect() });
  const withSession = session({ store, secret: "none", resave: false, saveUninitialized: false, cookie: { maxAge: 3600000 } });
  const server = http.createServer({ keepAliveTimeout: 0 }, (request, response) =>
    withSession(request, response, (error) => {
      assert.ifError(error);
      request.session.cart ??= [];
      if (request.method === "POST") request.session.cart.push("i".repeat(100));
      response.setHeader("items", request.session.cart.length).end();
    }));
  await once(server.listen(0, "127.0.0.1"), "listening");
  return { host: "127.0.0.1", port: server.address().port, agent: new http.Agent({ keepAlive: true }) };
}

async function visit(site, visitor, number) {
  if (visitor.items === CHANGES_PER_SESSION) Object.assign(visitor, { items: 0, cookie: "" });
  const method = number % 10 ? "GET" : "POST";
  if (method === "POST") visitor.items++;
  const [response] = await once(http.request({ ...site, method, headers: { cookie: visitor.cookie } }).end(), "response");
  await once(response.resume(), "end");
  assert.equal(response.headers.items, visitor.items);
  visitor.cookie = response.headers["set-cookie"]?.[0].split(";")[0] ?? visitor.cookie;
}

async function main() {
  const site = await serve();
  const done = fs.openSync(process.env.DONE, "a");
  const visitors = Array.from({ length: VISITORS }, () => ({ items: 0, cookie: "" }));
  for await (const line of readline.createInterface({ input: process.stdin })) {
    let [next, limit] = line.split(" ").map(Number);
    await Promise.all(visitors.map(async (visitor) => {
      for (let number; (number = next++) < limit; fs.writeSync(done, `${number}\n`)) await visit(site, visitor, number);
    }));
  }
  process.exit(0);
}

main();
