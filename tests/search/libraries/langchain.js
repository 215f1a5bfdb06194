// LangChain's vector stores, and LangGraph's checkpointer and store.
"use strict";
const { deepEqual, equal } = require("node:assert/strict");
const { createRequire } = require("node:module");
const { Annotation, START, StateGraph } = require("@langchain/langgraph");
const { RedisSaver } = require("@langchain/langgraph-checkpoint-redis");
const { ShallowRedisSaver } = require("@langchain/langgraph-checkpoint-redis/shallow");
const { RedisStore } = require("@langchain/langgraph-checkpoint-redis/store");
const { FluentRedisVectorStore, Num, RedisVectorStore, Tag } = require("@langchain/redis");
const { createClient } = createRequire(require.resolve("@langchain/redis"))("redis"); // the version that it was made for

const url = process.env.REDIS_URL;
const WORDS = ["apple", "bread", "cheese", "dates"];
const embed = (text) => WORDS.map((word) => (text.includes(word) ? 1 : 0.01));
const embeddings = { embedQuery: async (text) => embed(text), embedDocuments: async (texts) => texts.map(embed) };
const contents = (documents) => documents.map((document) => document.pageContent);

async function vectorStores() {
  const redisClient = await createClient({ url }).connect();
  const documents = WORDS.map((word, price) => ({ pageContent: `fresh ${word}`, metadata: { shop: price % 2 ? "north" : "south", price, from: price % 2 ? "the north side" : "elsewhere" } }));
  const store = new RedisVectorStore(embeddings, { redisClient, indexName: "food" });
  for (const document of documents) await store.addDocuments([document]); // it numbers the keys by the index's count
  equal((await store.similaritySearch("cheese", 10)).length, 4);
  deepEqual(contents(await store.similaritySearch("cheese", 1)), ["fresh cheese"]);
  deepEqual(contents(await store.similaritySearch("cheese or bread", 1, ["north"])), ["fresh bread"]);
  await store.delete({ deleteAll: true });
  deepEqual([await store.checkIndexExists(), await redisClient.dbSize()], [false, 0]);

  const customSchema = [{ name: "shop", type: "tag" }, { name: "price", type: "numeric" }];
  const fluent = await FluentRedisVectorStore.fromDocuments(documents, embeddings, { redisClient, indexName: "prices", customSchema });
  deepEqual(contents(await fluent.similaritySearch("apple", 4, Tag("shop").eq("north").and(Num("price").gt(1)))), ["fresh dates"]);
  await redisClient.quit();
}

async function checkpoints(Saver, kept) {
  const checkpointer = await Saver.fromUrl(url, { defaultTTL: 60, refreshOnRead: true });
  const State = Annotation.Root({ said: Annotation({ reducer: (old, more) => old.concat(more), default: () => [] }) });
  const graph = new StateGraph(State).addNode("count", (state) => ({ said: [state.said.length] })).addEdge(START, "count").compile({ checkpointer });
  const config = { configurable: { thread_id: "thread-1" } };
  await graph.invoke({ said: ["hello"] }, config);
  deepEqual((await graph.invoke({ said: ["again"] }, config)).said, ["hello", 1, "again", 3]);
  const steps = [];
  for await (const tuple of checkpointer.list(config, { filter: { source: "loop" } })) steps.push(tuple.metadata.step);
  deepEqual(steps.sort(), kept);
  await checkpointer.deleteThread("thread-1");
  equal(await checkpointer.getTuple(config), undefined);
  await checkpointer.end();
}

async function memories() {
  const store = await RedisStore.fromConnString(url, { index: { dims: WORDS.length, embed: embeddings, fields: ["text"] } });
  for (const [n, word] of WORDS.entries()) await store.put(["users", n < 3 ? "ada" : "bob"], `note-${n}`, { text: `likes ${word}`, n });
  await store.put(["users", "ada"], "note-0", { text: "likes apple pie", n: 0 });
  equal((await store.get(["users", "ada"], "note-0")).value.text, "likes apple pie");
  deepEqual((await store.search(["users", "ada"], { filter: { n: { $gt: 1 } } })).map((item) => item.key), ["note-2"]);
  equal((await store.search(["users"], { query: "bread", limit: 1 }))[0].key, "note-1");
  deepEqual(await store.listNamespaces(), [["users", "ada"], ["users", "bob"]]);
  await store.delete(["users", "ada"], "note-0");
  equal(await store.get(["users", "ada"], "note-0"), null);
  await store.close();
}

async function main() {
  await vectorStores();
  await checkpoints(RedisSaver, [0, 1, 3, 4]);
  await checkpoints(ShallowRedisSaver, [4]);
  await memories();
  console.log("passed");
}

main();
