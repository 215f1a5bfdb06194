// connect-redis offers its name only to `import`, which ignores NODE_PATH. So its file is loaded from beside express-session.
"use strict";
const { createRequire } = require("node:module");

module.exports = createRequire(require.resolve("express-session"))("../connect-redis/dist/connect-redis.js");
