import { subscribe } from 'node:diagnostics_channel';
import { writeFileSync } from 'node:fs';

/**
 * Load this with `node --import`. When the process exits, it writes the number of its HTTP requests for each path to the
 * file in REQUEST_COUNTS. A request counts even if its server is down.
 */
const counts = {};

function count(path) {
  const route = path.split('?')[0].replace(/\/(logs|loglets)\/[^/]+/, '/$1/ID');
  counts[route] = (counts[route] ?? 0) + 1;
}

subscribe('undici:request:create', ({ request }) => count(request.path));
subscribe('http.client.request.start', () => count('repository'));
process.on('exit', () => writeFileSync(process.env.REQUEST_COUNTS, JSON.stringify(counts)));
