import { Agent, type Dispatcher, ProxyAgent } from 'undici';
import { findProxy } from './proxy.ts';

interface ConnectOptions {
  readonly timeout?: number;
  readonly rejectUnauthorized?: boolean;
}

/** Runs requests to a URL outside the cluster, through the proxy of the environment if that applies. */
export async function withOutsideDispatcher<T>(
  url: string,
  send: (dispatcher: Dispatcher) => Promise<T>,
  connect: ConnectOptions = {},
): Promise<T> {
  const proxy = findProxy(url);
  // Many proxies allow tunnels only to port 443, so plain HTTP is forwarded instead.
  const dispatcher =
    proxy === undefined
      ? new Agent({ connect })
      : new ProxyAgent({ uri: proxy.href, proxyTunnel: false, requestTls: connect });
  try {
    return await send(dispatcher);
  } finally {
    await dispatcher.destroy();
  }
}
