import { type AgentOptions, type ClientRequest, Agent as HttpAgent } from 'node:http';
import { Agent as HttpsAgent } from 'node:https';
import type { Socket } from 'node:net';
import type { SecureContext } from 'node:tls';
import { Agent, type AgentConnectOpts } from 'agent-base';
import { HttpProxyAgent } from 'http-proxy-agent';
import { HttpsProxyAgent } from 'https-proxy-agent';
import { OPEN_FILES } from '../../../system/budget.ts';
import { findProxy } from '../../../system/proxy.ts';

/** The settings of every agent, including the SDK's own. */
export const POOL: AgentOptions = { keepAlive: true, maxSockets: OPEN_FILES.bucket };

/**
 * Applies the proxy variables and a private CA, which the AWS SDK ignores. It decides for each host, because
 * the SDK also sends its requests for temporary credentials through this agent.
 */
export class EnvironmentAgent extends Agent {
  readonly #agents = new Map<string, HttpAgent>();
  readonly #timeoutMs: number;
  readonly #secureContext: (() => SecureContext) | undefined;

  /** `timeoutMs` limits the wait for a proxy's response to CONNECT. */
  constructor(timeoutMs: number, secureContext?: () => SecureContext) {
    super({ keepAlive: true });
    this.#secureContext = secureContext;
    this.#timeoutMs = timeoutMs;
  }

  override connect(request: ClientRequest, options: AgentConnectOpts): HttpAgent {
    const { secureEndpoint } = options;
    // The returned agent receives these options, and uses them if it opens a new connection.
    if (secureEndpoint) options.secureContext = this.#secureContext?.();
    const origin = `${secureEndpoint ? 'https' : 'http'}://${request.getHeader('host')}`;
    const agent = this.#agents.get(origin) ?? createAgent(findProxy(origin), secureEndpoint, this.#timeoutMs);
    this.#agents.set(origin, agent);
    return agent;
  }

  override destroy(): void {
    for (const agent of this.#agents.values()) agent.destroy();
    super.destroy();
  }
}

function createAgent(proxy: URL | undefined, usesTls: boolean, timeoutMs: number): HttpAgent {
  if (proxy === undefined) return usesTls ? new HttpsAgent(POOL) : new HttpAgent(POOL);
  // `HttpProxyAgent` rewrites a buffered request for the proxy only on a new connection, so it has no pool.
  return usesTls ? new TunnelAgent(proxy, timeoutMs) : new HttpProxyAgent(proxy);
}

class TunnelAgent extends HttpsProxyAgent<string> {
  readonly #timeoutMs: number;
  /** The tunnels that the proxy has not confirmed yet. Their sockets belong to no request and to no pool. */
  readonly #opening = new Set<AbortController>();

  constructor(proxy: URL, timeoutMs: number) {
    super(proxy, POOL);
    this.#timeoutMs = timeoutMs;
  }

  override destroy(): void {
    for (const tunnel of this.#opening) tunnel.abort();
    super.destroy();
  }

  /** The library passes off a proxy's refusal as the store's response. A 404 would then mean a missing object. */
  override async connect(request: ClientRequest, options: AgentConnectOpts): Promise<Socket> {
    let status = 0;
    request.once('proxyConnect', ({ statusCode }: { statusCode: number }) => {
      status = statusCode;
    });
    const socket = await this.#openTunnel(request, options);
    if (status === 200) return socket;
    socket.destroy();
    const message = `the proxy ${this.proxy.host} refused the connection to ${options.host} with status ${status}`;
    throw Object.assign(new Error(message), { code: 'ECONNREFUSED' });
  }

  async #openTunnel(request: ClientRequest, options: AgentConnectOpts): Promise<Socket> {
    const tunnel = new AbortController();
    const message = `the proxy ${this.proxy.host} did not answer within ${this.#timeoutMs} ms`;
    const timedOut = Object.assign(new Error(message), { code: 'ETIMEDOUT' });
    const timer = setTimeout(() => tunnel.abort(timedOut), this.#timeoutMs);
    this.#opening.add(tunnel);
    // The library creates its socket from these options before it first yields, so each gets its own signal.
    Object.assign(this.connectOpts, { signal: tunnel.signal });
    try {
      return await super.connect(request, options);
    } catch (error) {
      throw tunnel.signal.reason === timedOut ? timedOut : error;
    } finally {
      clearTimeout(timer);
      this.#opening.delete(tunnel);
    }
  }
}
