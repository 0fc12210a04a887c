import { once } from 'node:events';
import { createServer, type IncomingMessage, request as send } from 'node:http';
import type { AddressInfo } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { onTestFinished, vi } from 'vitest';

/** An emulator of an object store on loopback. */
export interface CloudService {
  readonly scheme: 'gs' | 'az';
  readonly endpoint: string;
  /** Explicit credentials, so that the SDK never searches for its own. */
  readonly env: Readonly<Record<string, string>>;
  /** Credentials that the service rejects. */
  readonly wrongEnv: Readonly<Record<string, string>>;
  newBucket(): Promise<string>;
  stop(): Promise<void>;
}

export function useEnvironment(env: Readonly<Record<string, string>>): void {
  for (const [name, value] of Object.entries(env)) vi.stubEnv(name, value);
}

/** A number is a status that the proxy returns without forwarding the request. */
export type Fault = 'lose response' | 'stall body' | 'no response' | 'damage request' | number | undefined;

/** Starts a proxy in front of the endpoint for one test, and returns its address. */
export async function withFaults(
  endpoint: string,
  choose: (request: IncomingMessage) => Fault,
): Promise<string> {
  const target = new URL(endpoint);
  const proxy = createServer(async (request, response) => {
    const body = await buffer(request);
    const fault = choose(request);
    if (fault === 'no response') return;
    if (typeof fault === 'number') return void response.writeHead(fault).end();
    if (fault === 'damage request') body.write('X', body.indexOf('payload'));
    const { method, url: path, headers } = request;
    const forwarded = send({ host: target.hostname, port: target.port, method, path, headers, agent: false });
    const [answer] = (await once(forwarded.end(body), 'response')) as [IncomingMessage];
    const content = await buffer(answer);
    if (fault === 'lose response') return void request.socket.resetAndDestroy();
    response.writeHead(answer.statusCode ?? 500, answer.headers);
    if (fault === 'stall body') response.write(content.subarray(0, 1));
    else response.end(content);
  });
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => {
    proxy.closeAllConnections();
    proxy.close();
  });
  return `http://127.0.0.1:${(proxy.address() as AddressInfo).port}${target.pathname.replace(/\/$/, '')}`;
}
