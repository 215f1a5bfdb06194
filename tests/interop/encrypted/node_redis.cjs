// node-redis through TLS, with a certificate and as a user of its own.
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const { createClient } = require("redis");
const { port, test, until, run } = require("../check.js");

const folder = process.env.TORC_CERTIFICATES;
const socket = { port, tls: true, ca: fs.readFileSync(`${folder}/ca.crt`), cert: fs.readFileSync(`${folder}/node.crt`), key: fs.readFileSync(`${folder}/node.key`), checkServerIdentity: () => undefined, reconnectStrategy: false };
const options = { username: "shop", password: "its-password", socket };
const client = createClient({ ...options, RESP: 2 });
const ear = createClient({ ...options, RESP: 3 });
client.on("error", () => {});
ear.on("error", () => {});

test("it logs in", async () => {
  await client.connect();
  await ear.connect();
});

test("its keys are served, others are not", async () => {
  await client.del("shop:{2}:h");
  assert.equal(await client.set("shop:{2}", "two"), "OK");
  assert.deepEqual(await client.multi().get("shop:{2}").hSet("shop:{2}:h", { a: "1" }).exec(), ["two", 1]);
  await assert.rejects(client.get("secret"), /NOPERM/);
  await assert.rejects(client.multi().get("shop:{2}").get("secret{2}").exec());
});

test("messages come", async () => {
  const heard = [];
  await ear.subscribe("shop:news", (text) => heard.push(text));
  await client.publish("shop:news", "hello");
  await until("the message is there", () => heard.length === 1);
});

test("a wrong password is refused", async () => {
  const stranger = createClient({ ...options, password: "another" });
  stranger.on("error", () => {});
  await assert.rejects(stranger.connect(), /WRONGPASS/);
});

run(async () => {
  client.destroy();
  ear.destroy();
});
