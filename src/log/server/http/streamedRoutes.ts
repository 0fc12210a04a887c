import type { IncomingMessage } from 'node:http';
import { parse as parseQuery } from 'node:querystring';
import type { CallReply } from '../../serving/callStream.ts';
import { type HttpServer, noSuchRoute } from '../../serving/httpServer.ts';
import { PING } from '../../wire/callStream.ts';
import type { LogServerNode } from '../node.ts';
import { ENDPOINTS } from './openapi.ts';
import { ENTRY_CALLS } from './routes.ts';

const PATH = /^\/v1\/loglets\/([^/?]{1,256})\/(append|store)(?:\?(.{0,256}))?$/;

/** Called for each answered call, with the URL pattern of its route. */
export type CallObserver = (route: string, status: number) => void;

/** Offers `append` and `store` on call streams, with the roles and the handlers of their routes. */
export function addStreamedRoutes(server: HttpServer, node: LogServerNode, observe: CallObserver): void {
  server.acceptStreams(async (opening: IncomingMessage, path: string, body: Buffer): Promise<CallReply> => {
    const [, logletId, name, query] = PATH.exec(path) ?? [];
    const call = name as keyof typeof ENTRY_CALLS | undefined;
    let reply: CallReply;
    try {
      // Check every call, so that a revoked token also stops working on an open stream.
      server.authorize(opening, call === undefined ? { role: 'monitor' } : ENDPOINTS[call]);
      if (path === PING.path) return { status: PING.status, body: null };
      if (call === undefined) throw noSuchRoute();
      reply = await ENTRY_CALLS[call](node, {
        params: { logletId },
        query: query ? parseQuery(query) : {},
        body,
      });
    } catch (error) {
      reply = server.toFailureReply(error);
    }
    observe(call === undefined ? 'unknown' : ENDPOINTS[call].url, reply.status);
    return reply;
  });
}
