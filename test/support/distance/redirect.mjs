import { Socket } from 'node:net';

/**
 * Load this with `node --import`. Like a rule of the firewall, it leads the process's connections to the ports that
 * the JSON object in REDIRECTED_PORTS names for them. The configuration can therefore stay as it is.
 */
const ports = JSON.parse(process.env.REDIRECTED_PORTS);
const { connect } = Socket.prototype;

Socket.prototype.connect = function (...args) {
  // `net.connect` passes its arguments as one list.
  const list = Array.isArray(args[0]) ? args[0] : args;
  const port = ports[list[0]?.port];
  if (port !== undefined) list[0] = { ...list[0], port };
  return connect.apply(this, args);
};
