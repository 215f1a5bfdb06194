// node-redis's commands for vector sets, in both protocols.
const { deepEqual, equal } = require('node:assert/strict');
const { createClient } = require('redis');

(async () => {
  for (const RESP of [2, 3]) {
    const client = await createClient({ url: process.env.REDIS_URL, RESP }).connect();
    await client.flushAll();
    equal(await client.vAdd('films', [1, 0], 'alien', { SETATTR: { year: 1979 } }), true);
    equal(await client.vAdd('films', [0, 2], 'dune', { CAS: true, EF: 50 }), true);
    equal(await client.vSetAttr('films', 'dune', { year: 2021 }), true);
    deepEqual(await client.vGetAttr('films', 'dune'), { year: 2021 });
    deepEqual(await client.vEmb('films', 'dune'), [0, 2]);
    equal((await client.vEmbRaw('films', 'dune')).l2Norm, 2);
    deepEqual({ ...await client.vSimWithScores('films', [1, 0]) }, { alien: 1, dune: 0.5 });
    deepEqual(await client.vSim('films', 'alien', { FILTER: '.year > 2000' }), ['dune']);
    deepEqual((await client.vLinks('films', 'alien')).at(-1), ['dune']);
    equal((await client.vInfo('films')).size, 2);
    equal(await client.vRem('films', 'alien'), true);
    deepEqual([await client.vCard('films'), await client.vDim('films'), await client.vRandMember('films')], [1, 2, 'dune']);
    await client.close();
  }
  console.log('passed');
})();
