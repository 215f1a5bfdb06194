// Two Aedes brokers, which pass MQTT messages to each other on a channel for each topic.
// A broker drops a message that a later one has overtaken, because it takes it for a duplicate.
"use strict";
const { once } = require("node:events");
const net = require("node:net");
const { Aedes } = require("aedes");
const persistence = require("aedes-persistence-redis");
const emitter = require("mqemitter-redis");
const mqtt = require("mqtt");
const { assert, port, test, until, run } = require("../interop/check");

const TIMEOUT_MS = 60000;
const TOPICS = 30;
const host = "127.0.0.1";
const brokers = [];
const clients = [];

async function startBroker() {
  const broker = await Aedes.createBroker({ mq: emitter({ host, port }), persistence: persistence({ host, port }) });
  const server = net.createServer(broker.handle).listen(0, host);
  await once(server, "listening");
  return server.address().port;
}

async function connect(broker, options = {}) {
  const client = mqtt.connect({ host, port: broker, ...options });
  clients.push(client);
  client.received = [];
  client.on("message", (topic, payload) => client.received.push(`${topic} ${payload}`));
  await once(client, "connect");
  return client;
}

const messages = (prefix, length) => Array.from({ length }, (_, i) => `${prefix}/${i % TOPICS} ${i}`);
const publish = (client, message, options) => client.publishAsync(...message.split(" "), options);

test("the brokers start", async () => brokers.push(await startBroker(), await startBroker()), TIMEOUT_MS);

test("a burst over many topics reaches the clients of both brokers in order", async () => {
  const [sender, ...listeners] = await Promise.all([brokers[0], ...brokers].map((broker) => connect(broker)));
  for (const listener of listeners) await listener.subscribeAsync("home/#");
  const sent = messages("home", 3000);
  await Promise.all(sent.map((message) => publish(sender, message, { qos: 0 })));
  for (const { received } of listeners) {
    await until("the last message", () => received.includes(sent.at(-1)), TIMEOUT_MS);
    assert.equal(received.length, sent.length);
    assert.deepEqual(received, sent);
  }
}, TIMEOUT_MS);

test("a session moves to the other broker, and gets the messages that it has missed", async () => {
  const session = { clientId: "phone", clean: false };
  const before = await connect(brokers[0], session);
  await before.subscribeAsync("alarm/#", { qos: 1 });
  await before.endAsync();
  const sender = await connect(brokers[0]);
  const witness = await connect(brokers[0]); // a message is stored before it is passed on
  await witness.subscribeAsync("alarm/#");
  const sent = messages("alarm", TOPICS);
  for (const message of sent) {
    await Promise.all([once(witness, "message"), publish(sender, message, { qos: 1 })]);
  }
  const { received } = await connect(brokers[1], session);
  await until("the stored messages", () => received.length >= sent.length, TIMEOUT_MS);
  assert.deepEqual(received, sent);
}, TIMEOUT_MS);

run(() => Promise.all(clients.map((client) => client.endAsync(true))));
