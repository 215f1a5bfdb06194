// RSMQ. Its scripts make up the name of a queue's hash, and pass times as keys.
"use strict";
const RedisSMQ = require("rsmq");
const { assert, port, test, run } = require("../interop/check");

const rsmq = new RedisSMQ({ port, host: "127.0.0.1" });

for (const qname of ["mail", "reports", "images"]) {
  test(`each message of ${qname} is received once`, async () => {
    await rsmq.createQueueAsync({ qname, vt: 600 });
    const texts = Array.from({ length: 20 }, (_, i) => `message ${i}`);
    for (const message of texts) await rsmq.sendMessageAsync({ qname, message });
    const received = await Promise.all(texts.map(() => rsmq.receiveMessageAsync({ qname })));
    assert.deepEqual(received.map((m) => m.message).sort(), texts.sort());
    assert.ok(received.every((m) => m.rc === 1));
    assert.deepEqual(await rsmq.receiveMessageAsync({ qname }), {});

    const again = received.pop();
    for (const { id } of received) assert.equal(await rsmq.deleteMessageAsync({ qname, id }), 1);
    assert.equal(await rsmq.changeMessageVisibilityAsync({ qname, id: again.id, vt: 0 }), 1);
    assert.equal((await rsmq.popMessageAsync({ qname })).rc, 2);
    assert.equal((await rsmq.getQueueAttributesAsync({ qname })).msgs, 0);
  });
}

run(() => rsmq.quit());
