// A catalogue of JSON documents, with text search, filters and facets. See docs/tutorials/product-search.md.
"use strict";
const { createIndex, demonstrate } = require("./common");

const INDEX = `products ON JSON PREFIX 1 product: SCHEMA
  $.name AS name TEXT WEIGHT 3
  $.about AS about TEXT
  $.brand AS brand TAG
  $.price AS price NUMERIC SORTABLE
  $.stock AS stock NUMERIC`;

async function save(redis, id, product) {
  await redis.call("JSON.SET", `product:${id}`, "$", JSON.stringify(product));
}

// Keeps only the words of what a visitor has typed, so that none of it is taken as query syntax.
function queryFor(typed, maxPrice) {
  const words = typed.match(/[\p{L}\p{N}]+/gu) || [];
  return `${words.join(" ")} @price:[0 ${Number(maxPrice)}] @stock:[1 +inf]`;
}

async function find(redis, query, page = 0) {
  const { total_results: total, results } = await redis.call("FT.SEARCH", "products", query, "LIMIT", 10 * page, 10, "DIALECT", 2);
  const products = results.map((result) => JSON.parse(result.extra_attributes.$));
  return { total, products };
}

async function brands(redis, query) {
  const steps = "GROUPBY 1 @brand REDUCE COUNT 0 AS count SORTBY 2 @count DESC DIALECT 2";
  const { results } = await redis.call("FT.AGGREGATE", "products", query, ...steps.split(" "));
  return results.map(({ extra_attributes: { brand, count } }) => `${brand} (${count})`);
}

async function main(redis) {
  await createIndex(redis, INDEX);
  await save(redis, 1, { name: "Running shoe", about: "For the road", brand: "swift", price: 80, stock: 1 });
  await save(redis, 2, { name: "Rain jacket", about: "For wet runs", brand: "swift", price: 95, stock: 4 });
  await save(redis, 3, { name: "Wool socks", about: "Warm on long hikes and winter runs", brand: "fjell", price: 12, stock: 9 });
  await save(redis, 4, { name: "Running watch", about: "With maps", brand: "fjell", price: 240, stock: 2 });

  const query = queryFor("run!", 100);
  const show = ({ total, products }) => `${total} found: ${products.map((product) => product.name).join(", ")}`;
  console.log(show(await find(redis, query)));
  console.log("brands:", (await brands(redis, query)).join(", "));
  await redis.call("JSON.NUMINCRBY", "product:1", "$.stock", -1);
  console.log("after the last shoe is sold,", show(await find(redis, query)));
}

if (require.main === module) demonstrate(main, { replyMapping: "resp3" });
