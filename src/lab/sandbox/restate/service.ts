import './withResolvers.ts';
import { createServer } from 'node:http2';
import {
  createEndpointHandler,
  type LoggerTransport,
  type ObjectContext,
  type ObjectSharedContext,
  object,
} from '@restatedev/restate-sdk';
import { bankServices } from './bank/services.ts';

/**
 * The program that serves the sandbox's application: `node restateService.js PORT`. It serves every deployment. The root
 * path is version 1, and `/v2`, `/v3` and so on are the later versions.
 */

const counter = object({
  name: 'counter',
  handlers: {
    add: async (context: ObjectContext): Promise<number> => {
      const count = ((await context.get<number>('count')) ?? 0) + 1;
      context.set('count', count);
      return count;
    },
    get: async (context: ObjectSharedContext): Promise<number> => (await context.get<number>('count')) ?? 0,
  },
});

/** By default the SDK logs two lines for every invocation. */
const logger: LoggerTransport = ({ level }, message, ...details) => {
  if (level === 'warn' || level === 'error') process.stderr.write(`${[message, ...details].join(' ')}\n`);
};

const endpoints = new Map<number, ReturnType<typeof createEndpointHandler>>();

createServer((request, response) => {
  const version = Number(/^\/v(\d+)\//.exec(request.url)?.[1] ?? 1);
  const endpoint =
    endpoints.get(version) ??
    createEndpointHandler({ services: [counter, ...bankServices(version)], logger });
  endpoints.set(version, endpoint);
  endpoint(request, response);
}).listen(Number(process.argv[2]), '127.0.0.1');
