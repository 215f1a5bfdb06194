// ioredis through TLS, with a certificate and as a user of its own.
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const Redis = require("ioredis");
const { port, test, until, run } = require("../check.js");

const folder = process.env.TORC_CERTIFICATES;
const tls = { ca: fs.readFileSync(`${folder}/ca.crt`), cert: fs.readFileSync(`${folder}/node.crt`), key: fs.readFileSync(`${folder}/node.key`), checkServerIdentity: () => undefined };
const options = { port, username: "shop", password: "its-password", tls, retryStrategy: null };
const client = new Redis(options);
const ear = new Redis(options);

test("its keys are served, others are not", async () => {
  assert.equal(await client.set("shop:1", "one"), "OK");
  assert.deepEqual(await client.pipeline().get("shop:1").incr("shop:n").exec(), [[null, "one"], [null, 1]]);
  await assert.rejects(client.get("secret"), /NOPERM/);
  assert.equal(await client.del("shop:n"), 1);
});

test("large values arrive whole", async () => {
  const value = Buffer.alloc(5_000_000, "0123456789abcdef");
  await client.set("shop:large", value);
  assert.ok(value.equals(await client.getBuffer("shop:large")));
});

test("messages come", async () => {
  const heard = [];
  ear.on("message", (channel, text) => heard.push(text));
  await ear.subscribe("shop:news");
  await client.publish("shop:news", "hello");
  await until("the message is there", () => heard.length === 1);
  await assert.rejects(ear.subscribe("others"), /NOPERM/);
});

test("a client without a certificate is refused", async () => {
  const stranger = new Redis({ ...options, tls: { ca: tls.ca, checkServerIdentity: tls.checkServerIdentity }, lazyConnect: true });
  stranger.on("error", () => {});
  await assert.rejects(stranger.connect().then(() => stranger.ping()));
  stranger.disconnect();
});

run(async () => {
  client.disconnect();
  ear.disconnect();
});
