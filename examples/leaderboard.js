// Daily and all-time leaderboards, a player's neighbours, and a board of several days. See docs/tutorials/leaderboard.md.
"use strict";
const { commit, demonstrate } = require("./common");

const ALL_TIME = "board:all";
const DAY_TTL_S = 8 * 24 * 3600;
const dayKey = (day) => `board:${day}`;

async function addPoints(redis, day, player, points) {
  const transaction = redis.multi().zincrby(ALL_TIME, points, player).zincrby(dayKey(day), points, player);
  await commit(transaction.expire(dayKey(day), DAY_TTL_S, "NX"));
}

// Places count from 1.
async function places(redis, board, first, last) {
  const flat = await redis.zrange(board, first - 1, last - 1, "REV", "WITHSCORES");
  const rows = [];
  for (let i = 0; i < flat.length; i += 2) rows.push({ place: first + i / 2, player: flat[i], score: Number(flat[i + 1]) });
  return rows;
}

async function around(redis, board, player, distance) {
  const rank = await redis.zrevrank(board, player);
  if (rank === null) return [];
  return places(redis, board, Math.max(1, rank + 1 - distance), rank + 1 + distance);
}

async function combine(redis, board, days) {
  await commit(redis.multi().zunionstore(board, days.length, days.map(dayKey)).expire(board, 60));
}

async function main(redis) {
  const show = (title, rows) => console.log(title, rows.map((row) => `${row.place}. ${row.player} ${row.score}`).join(", "));
  const games = { fri: { ada: 90, bob: 20, cy: 50 }, sat: { bob: 40, dee: 35 }, sun: { ada: 5, bob: 10, eve: 15 } };
  await redis.del(ALL_TIME, Object.keys(games).map(dayKey));
  for (const [day, results] of Object.entries(games)) {
    for (const [player, points] of Object.entries(results)) await addPoints(redis, day, player, points);
  }
  show("top three:", await places(redis, ALL_TIME, 1, 3));
  show("around dee:", await around(redis, ALL_TIME, "dee", 1));
  await combine(redis, "board:weekend", ["sat", "sun"]);
  show("weekend:", await places(redis, "board:weekend", 1, 3));
}

module.exports = { addPoints, places, around, combine };
if (require.main === module) demonstrate(main);
