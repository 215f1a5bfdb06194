// Redis OM's repositories, on documents and on hashes.
"use strict";
const { deepEqual, equal } = require("node:assert/strict");
const { Client, EntityId, Repository, Schema } = require("redis-om");

const FIELDS = {
  name: { type: "string" },
  review: { type: "text" },
  stars: { type: "number", sortable: true },
  open: { type: "boolean" },
  dishes: { type: "string[]" },
  since: { type: "date" },
  place: { type: "point" },
};

async function use(client, dataStructure) {
  const cafes = new Repository(new Schema(dataStructure, FIELDS, { dataStructure }), client);
  await cafes.createIndex();
  for (let n = 0; n < 25; n++) {
    await cafes.save({
      name: `No. ${n} & co`, review: n % 5 ? "quiet garden" : "freshly baked bread", stars: n, open: n % 2 === 0,
      dishes: ["tea", `cake ${n % 3}`], since: new Date(Date.UTC(2000 + n, 0)), place: { longitude: n, latitude: 50 },
    });
  }
  const stars = async (search) => (await search.sortAscending("stars").return.all()).map((cafe) => cafe.stars);
  equal(new Set((await cafes.search().return.all()).map((cafe) => cafe.name)).size, 25);
  deepEqual(await stars(cafes.search().where("name").equals("No. 7 & co")), [7]);
  deepEqual(await stars(cafes.search().where("review").matches("baking").and("open").is.true()), [0, 10, 20]);
  deepEqual(await stars(cafes.search().where("review").matchesExactly("baked bread").and("stars").not.between(1, 19)), [0, 20]);
  deepEqual(await stars(cafes.search().where("dishes").contains("cake 1").and("since").after("2018-06-01")), [19, 22]);
  deepEqual(await stars(cafes.search().where("place").inRadius((circle) => circle.origin(3, 50).radius(80).km)), [2, 3, 4]);
  await cafes.remove((await cafes.search().return.max("stars"))[EntityId]);
  equal(await cafes.search().return.count(), 24);

  const wider = new Repository(new Schema(dataStructure, { ...FIELDS, seats: { type: "number" } }, { dataStructure }), client);
  await wider.createIndex(); // drops the index, and builds another
  equal(await wider.search().return.count(), 24);
  await wider.dropIndex();
}

async function main() {
  const client = await new Client().open(process.env.REDIS_URL);
  for (const dataStructure of ["JSON", "HASH"]) await use(client, dataStructure);
  await client.close();
  console.log("passed");
}

main();
