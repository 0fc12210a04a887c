// The bundler replaces undici with this subset, which has only the parts that vlog-dr uses. Loading all of
// undici (fetch, caches, mocks, WebSockets) takes longer than the shortest commands. These paths are internal
// to undici, so package.json accepts only its patch releases.
const Agent = require('undici/lib/dispatcher/agent.js');
const Dispatcher = require('undici/lib/dispatcher/dispatcher.js');
const api = require('undici/lib/api');
const buildConnector = require('undici/lib/core/connect.js');

Object.assign(Dispatcher.prototype, api);

let shared;

exports.Agent = Agent;
exports.buildConnector = buildConnector;

/** Sends one request through an agent that the whole process shares, like undici's own `request`. */
exports.request = (url, options = {}) => {
  const { origin, pathname, search } = new URL(url);
  shared ??= new Agent();
  return shared.request({ method: 'GET', ...options, origin, path: `${pathname}${search}` });
};
