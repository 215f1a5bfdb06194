// node-redis's clients for filters and sketches, in both protocols.
const { deepEqual, equal } = require('node:assert/strict');
const { createClient, RESP_TYPES } = require('redis');

async function copyInChunks(filters, from, to) {
  for (let part = await filters.scanDump(from, 0); part.iterator; part = await filters.scanDump(from, part.iterator))
    await filters.loadChunk(to, part.iterator, part.chunk);
}

async function useFilters(client) {
  const { bf, cf } = client, binary = client.withTypeMapping({ [RESP_TYPES.BLOB_STRING]: Buffer });
  await bf.reserve('seen', 0.001, 2, { EXPANSION: 4 });
  equal(await bf.add('seen', 'a'), true);
  deepEqual(await bf.mAdd('seen', ['a', 'b']), [false, true]);
  deepEqual(await bf.insert('seen', ['c'], { NOCREATE: true }), [true]);
  equal((await bf.info('seen')).Capacity, 10);
  await copyInChunks(binary.bf, 'seen', 'seen:copy');
  deepEqual(await bf.mExists('seen:copy', ['a', 'c', 'd']), [true, true, false]);
  equal(await bf.card('seen:copy'), 3);

  await cf.reserve('open', 100, { BUCKETSIZE: 4, MAXITERATIONS: 10, EXPANSION: 2 });
  deepEqual(await cf.insert('open', ['a', 'a', 'b']), [true, true, true]);
  equal(await cf.addNX('open', 'a'), false);
  equal(await cf.del('open', 'b'), true);
  equal((await cf.info('open'))['Bucket size'], 4);
  await copyInChunks(binary.cf, 'open', 'open:copy');
  equal(await cf.count('open:copy', 'a'), 2);
  equal(await cf.exists('open:copy', 'b'), false);
}

async function useSketches({ cms, topK, tDigest }) {
  for (const [tag, number] of [['a', 1], ['b', 2], ['c', 3]]) { // one on each of three shards
    await cms.initByProb(`views{${tag}}`, 0.01, 0.01);
    deepEqual(await cms.incrBy(`views{${tag}}`, { item: 'home', incrementBy: number }), [number]);
    await tDigest.create(`ms{${tag}}`, { COMPRESSION: 200 });
    await tDigest.add(`ms{${tag}}`, [number, 10 * number]);
  }
  await cms.merge('views{a}', [{ name: 'views{b}', weight: 10 }, { name: 'views{c}', weight: 1 }]);
  deepEqual(await cms.query('views{a}', ['home', 'other']), [23, 0]);
  deepEqual({ ...await cms.info('views{a}') }, { width: 200, depth: 7, count: 23 });

  await tDigest.merge('ms{a}', ['ms{b}', 'ms{c}']);
  deepEqual(await tDigest.quantile('ms{a}', [0, 0.5, 1]), [1, 10, 30]);
  deepEqual(await tDigest.byRank('ms{a}', [0, 3]), [1, 10]);
  equal(await tDigest.trimmedMean('ms{a}', 0, 0.5), 2);
  equal((await tDigest.info('ms{a}')).Observations, 6);
  await tDigest.reset('ms{a}');
  equal(await tDigest.min('ms{a}'), NaN);

  await topK.reserve('top', 2, { width: 100, depth: 4, decay: 0.9 });
  deepEqual(await topK.add('top', ['a', 'b', 'b']), [null, null, null]);
  deepEqual(await topK.incrBy('top', { item: 'c', incrementBy: 5 }), ['a']);
  deepEqual(await topK.listWithCount('top'), [{ item: 'c', count: 5 }, { item: 'b', count: 2 }]);
  deepEqual(await topK.query('top', ['a', 'b']), [false, true]);
  equal((await topK.info('top')).decay, 0.9);
}

(async () => {
  for (const RESP of [2, 3]) {
    const client = await createClient({ url: process.env.REDIS_URL, RESP }).connect();
    await client.flushAll();
    await useFilters(client);
    await useSketches(client);
    await client.close();
  }
  console.log('passed');
})();
