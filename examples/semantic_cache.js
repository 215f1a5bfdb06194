// A cache that finds answers by the meaning of their questions. See docs/tutorials/semantic-cache.md.
"use strict";
const { createHash } = require("node:crypto");
const { commit, createIndex, demonstrate } = require("./common");

const sha256 = (text) => createHash("sha256").update(text).digest();

const DIMENSIONS = 256;
const INDEX = `answers PREFIX 1 answer: SCHEMA
  tenant TAG CASESENSITIVE
  vector VECTOR HNSW 6 TYPE FLOAT32 DIM ${DIMENSIONS} DISTANCE_METRIC COSINE`;

// Stands in for an embedding model. It only counts words, so it knows no synonyms.
function embed(text) {
  const vector = new Float32Array(DIMENSIONS);
  for (const word of text.toLowerCase().split(/\W+/)) vector[sha256(word).readUInt32LE() % DIMENSIONS]++;
  return Buffer.from(vector.buffer);
}

const MAX_DISTANCE = 0.2;

async function lookUp(redis, tenant, vector) {
  const { results } = await redis.call(
    "FT.SEARCH", "answers", "@tenant:{$tenant}=>[KNN 1 @vector $vector AS distance]",
    "PARAMS", 4, "tenant", tenant, "vector", vector, "RETURN", 2, "distance", "text", "DIALECT", 2);
  if (results.length === 0) return null;
  const { distance, text } = results[0].extra_attributes;
  return Number(distance) <= MAX_DISTANCE ? text : null;
}

async function answer(redis, tenant, question, askModel) {
  const vector = embed(question);
  const cached = await lookUp(redis, tenant, vector);
  if (cached !== null) return cached;
  const text = await askModel(question);
  const key = `answer:${tenant}:${sha256(question).toString("hex")}`;
  await commit(redis.multi().hset(key, { tenant, vector, text }).expire(key, 3600));
  return text;
}

async function main(redis) {
  await createIndex(redis, INDEX);
  let calls = 0;
  for (const [tenant, question] of [
    ["shop", "How do I reset my password?"],
    ["shop", "How can I reset my password?"],
    ["shop", "When will the parcel arrive?"],
    ["bank", "How do I reset my password?"],
  ]) {
    console.log(`${tenant}: ${question}`, await answer(redis, tenant, question, () => `Answer ${++calls}`));
  }
  await redis.call("FT.DROPINDEX", "answers", "DD");
}

if (require.main === module) demonstrate(main, { replyMapping: "resp3" });
