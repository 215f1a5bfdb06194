// node-redis's clients for JSON and search.
"use strict";
const { deepEqual, equal, ok, rejects } = require("node:assert/strict");
const { createClient } = require("redis");

const plain = (value) => JSON.parse(JSON.stringify(value));
const ids = (result) => result.documents.map((document) => document.id);

async function documents(client) {
  const { json } = client;
  equal(await json.set("pet", "$", { name: "Rex", age: 3, tame: false, toys: ["ball"] }), "OK");
  equal(await json.set("pet", "$", {}, { NX: true }), null);
  deepEqual(await json.strAppend("pet", "y", { path: "$.name" }), [4]);
  deepEqual(await json.numIncrBy("pet", "$.age", 1.5), [4.5]);
  deepEqual(await json.toggle("pet", "$.tame"), [1]);
  deepEqual(await json.arrAppend("pet", "$.toys", "rope", "bone"), [3]);
  deepEqual(await json.arrInsert("pet", "$.toys", 0, "stick"), [4]);
  deepEqual(await json.arrIndex("pet", "$.toys", "rope"), [2]);
  deepEqual(await json.arrPop("pet", { path: "$.toys" }), ["bone"]);
  deepEqual(await json.arrTrim("pet", "$.toys", 0, 1), [2]);
  equal(await json.merge("pet", "$", { age: null, owner: { id: 7 } }), "OK");
  deepEqual(await json.get("pet"), { name: "Rexy", tame: true, toys: ["stick", "ball"], owner: { id: 7 } });
  deepEqual(await json.objKeys("pet", { path: "$.owner" }), [["id"]]);
  equal(await json.clear("pet", { path: "$.toys" }), 1);
  await json.mSet(["a", "b", "c"].map((key, n) => ({ key, path: "$", value: { n } })));
  await client.multi().json.numIncrBy("a", "$.n", 5).json.numIncrBy("b", "$.n", -5).exec();
  deepEqual(await json.mGet(["a", "b", "missing", "c"], "$.n"), [[5], [-4], null, [2]]);
  equal(await json.del("pet"), 1);
}

async function search(client) {
  const { ft } = client;
  const schema = {
    "$.title": { type: "TEXT", AS: "title" },
    "$.genre": { type: "TAG", AS: "genre" },
    "$.year": { type: "NUMERIC", AS: "year", SORTABLE: true },
    "$.taste": { type: "VECTOR", AS: "taste", ALGORITHM: "HNSW", TYPE: "FLOAT32", DIM: 2, DISTANCE_METRIC: "L2" },
  };
  await ft.create("books", schema, { ON: "JSON", PREFIX: "book:" });
  await rejects(ft.create("books", schema, { ON: "JSON" }), { message: "Index already exists" });
  for (let n = 0; n < 30; n++) {
    const title = n % 10 ? "Sailing ships" : "Running rivers";
    await client.json.set(`book:${n}`, "$", { title, genre: n % 3 ? "novel" : "poem", year: 1990 + n, taste: [n, 0] });
  }
  equal(Number((await ft.info("books")).num_docs), 30);
  const rivers = await ft.search("books", "run @year:[1995 +inf]", { SORTBY: { BY: "year", DIRECTION: "DESC" } });
  deepEqual([rivers.total, ids(rivers), rivers.documents[0].value.title], [2, ["book:20", "book:10"], "Running rivers"]);
  const PARAMS = { point: Buffer.from(Float32Array.of(13, 0).buffer) };
  const near = await ft.search("books", "@genre:{poem}=>[KNN 2 @taste $point AS d]", { PARAMS, SORTBY: "d", RETURN: "d", DIALECT: 2 });
  deepEqual(plain(near.documents), [{ id: "book:12", value: { d: "1" } }, { id: "book:15", value: { d: "4" } }]);

  const STEPS = [{ type: "GROUPBY", properties: "@genre", REDUCE: { type: "COUNT", AS: "n" } }, { type: "SORTBY", BY: "@n" }];
  deepEqual(plain((await ft.aggregate("books", "*", { STEPS })).results), [{ genre: "poem", n: "10" }, { genre: "novel", n: "20" }]);
  let page = await ft.aggregateWithCursor("books", "*", { LOAD: "@year", COUNT: 7 });
  const years = [...page.results];
  while (page.cursor) years.push(...(page = await ft.cursorRead("books", page.cursor)).results);
  equal(new Set(years.map((row) => row.year)).size, 30);

  await ft.aliasAdd("shelf", "books");
  await ft.synUpdate("books", "water", ["rivers", "streams"]);
  equal((await ft.search("shelf", "streams")).total, 3);
  deepEqual((await ft.tagVals("books", "genre")).sort(), ["novel", "poem"]);
  equal((await ft.spellCheck("books", "shipz"))[0].suggestions[0].suggestion, "ships");
  ok((await ft.explain("books", "river|ship")).includes("UNION"));
  await ft.sugAdd("titles", "Sailing ships", 1);
  deepEqual(await ft.sugGet("titles", "sai"), ["Sailing ships"]);
  await ft.dropIndex("books", { DD: true });
  deepEqual([await ft._list(), await client.keys("book:*")], [[], []]);
}

async function main() {
  for (const RESP of [2, 3]) {
    const client = await createClient({ url: process.env.REDIS_URL, RESP }).connect();
    ok((await client.moduleList()).some((module) => module.name === "search"));
    await documents(client);
    await search(client);
    await client.close();
  }
  console.log("passed");
}

main();
