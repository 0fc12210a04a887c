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
 * The program that serves the sandbox's application: `node restateService.js PORT`. It serves every
 * deployment. The root path is version 1, and `/v2`, `/v3` and so on are the later versions. `/counter-bad`
 * and `/counter-fixed` are releases of the counters alone.
 */

/** In the bad release, `add` forgets to read the count. */
function counterObject(isBad: boolean) {
  return object({
    name: 'counter',
    handlers: {
      add: async (context: ObjectContext): Promise<number> => {
        const count = (isBad ? 0 : ((await context.get<number>('count')) ?? 0)) + 1;
        context.set('count', count);
        return count;
      },
      get: async (context: ObjectSharedContext): Promise<number> => (await context.get<number>('count')) ?? 0,
      isBad: async (): Promise<boolean> => isBad,
    },
  });
}

/** By default the SDK logs two lines for every invocation. */
const logger: LoggerTransport = ({ level }, message, ...details) => {
  if (level === 'warn' || level === 'error') process.stderr.write(`${[message, ...details].join(' ')}\n`);
};

function listServices(release: string) {
  if (release.startsWith('counter-')) return [counterObject(release === 'counter-bad')];
  return [counterObject(false), ...bankServices(Number(release.slice(1)))];
}

const endpoints = new Map<string, ReturnType<typeof createEndpointHandler>>();

createServer((request, response) => {
  const release = /^\/(v\d+|counter-bad|counter-fixed)\//.exec(request.url)?.[1] ?? 'v1';
  const endpoint =
    endpoints.get(release) ?? createEndpointHandler({ services: listServices(release), logger });
  endpoints.set(release, endpoint);
  endpoint(request, response);
}).listen(Number(process.argv[2]), '127.0.0.1');
