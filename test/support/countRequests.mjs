import { subscribe } from 'node:diagnostics_channel';
import { writeFileSync } from 'node:fs';
import http2 from 'node:http2';

/**
 * Load this with `node --import`. When the process exits, it writes the number of its HTTP and gRPC requests
 * for each path to the file in REQUEST_COUNTS. A request counts even if its server is down.
 */
const counts = {};

function count(path) {
  const route = path.split('?')[0].replace(/\/(logs|loglets)\/[^/]+/, '/$1/ID');
  counts[route] = (counts[route] ?? 0) + 1;
}

subscribe('undici:request:create', ({ request }) => count(request.path));
subscribe('http.client.request.start', () => count('repository'));

// Node 20 has no diagnostics channel for HTTP/2.
const { connect } = http2;
http2.connect = (...args) => {
  const session = connect(...args);
  const request = session.request.bind(session);
  session.request = (headers, options) => {
    count(headers[':path']);
    return request(headers, options);
  };
  return session;
};

process.on('exit', () => writeFileSync(process.env.REQUEST_COUNTS, JSON.stringify(counts)));
