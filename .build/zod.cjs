// The bundler replaces zod with this file in the CLI of the npm package. zod loads a module for each of its 60
// translations, and the CLI uses none of them. The English messages do not depend on that list.
const { dirname, join } = require('node:path');

const list = join(dirname(require.resolve('zod')), 'v4', 'locales', 'index.cjs');
require.cache[list] ??= { id: list, filename: list, loaded: true, exports: {} };

// Every module that imports this file copies its exports, so it has only one.
exports.z = require('zod').z;
