import { type ClientRequest, Agent as HttpAgent } from 'node:http';
import { Agent as HttpsAgent } from 'node:https';
import type { Socket } from 'node:net';
import { Agent, type AgentConnectOpts } from 'agent-base';
import { HttpProxyAgent } from 'http-proxy-agent';
import { HttpsProxyAgent } from 'https-proxy-agent';
import { findProxy } from '../../../system/proxy.ts';

/** The settings of the SDK's own agents. */
const POOL = { keepAlive: true, maxSockets: 50 } as const;

/**
 * Applies the proxy variables, which the AWS SDK ignores. It decides for each host, because the SDK also
 * sends its requests for temporary credentials through this agent.
 */
export class EnvironmentAgent extends Agent {
  readonly #agents = new Map<string, HttpAgent>();

  constructor() {
    super({ keepAlive: true });
  }

  override connect(request: ClientRequest, { secureEndpoint }: AgentConnectOpts): HttpAgent {
    const origin = `${secureEndpoint ? 'https' : 'http'}://${request.getHeader('host')}`;
    const agent = this.#agents.get(origin) ?? createAgent(findProxy(origin), secureEndpoint);
    this.#agents.set(origin, agent);
    return agent;
  }

  override destroy(): void {
    for (const agent of this.#agents.values()) agent.destroy();
    super.destroy();
  }
}

function createAgent(proxy: URL | undefined, usesTls: boolean): HttpAgent {
  if (proxy === undefined) return usesTls ? new HttpsAgent(POOL) : new HttpAgent(POOL);
  // `HttpProxyAgent` rewrites a buffered request for the proxy only on a new connection, so it has no pool.
  return usesTls ? new TunnelAgent(proxy, POOL) : new HttpProxyAgent(proxy);
}

/** The library passes off a proxy's refusal as the store's response. A 404 would then mean a missing object. */
class TunnelAgent extends HttpsProxyAgent<string> {
  override async connect(request: ClientRequest, options: AgentConnectOpts): Promise<Socket> {
    let status = 0;
    request.once('proxyConnect', ({ statusCode }: { statusCode: number }) => {
      status = statusCode;
    });
    const socket = await super.connect(request, options);
    if (status === 200) return socket;
    socket.destroy();
    const message = `the proxy ${this.proxy.host} refused the connection to ${options.host} with status ${status}`;
    throw Object.assign(new Error(message), { code: 'ECONNREFUSED' });
  }
}
