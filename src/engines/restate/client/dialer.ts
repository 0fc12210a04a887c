import { isIP } from 'node:net';
import { checkServerIdentity, type PeerCertificate } from 'node:tls';
import { Agent, request } from 'undici';
import {
  ADDRESS_FORMS,
  hostName,
  isLoopbackAddress,
  normalAddress,
  socketPath,
} from '../../../config/restateAddresses.ts';
import { omitUndefined } from '../../../core/compare.ts';
import { DrError, messageOf, PortError } from '../../../core/errors.ts';
import { currentValue, type Renewable } from '../../../system/files.ts';
import { readReplyText } from '../../../system/input.ts';
import { explainClosedConnection, isClosedConnection } from '../../../system/network.ts';
import type { HttpCall } from '../cluster.ts';

/**
 * Supplies the address to dial for an advertised one, such as the local end of a port-forward that it opens.
 * It returns `undefined` for an address that it does not handle. It is called before every new gRPC
 * connection and every HTTP request, so it should cache its answer for as long as that works. If it throws,
 * the address counts as unreachable.
 */
export type AddressResolver = (advertised: string) => Promise<string | undefined>;

export interface DialerOptions {
  /** The address to dial for each advertised address. It takes precedence over `resolve`. */
  readonly dial?: Readonly<Record<string, string>>;
  readonly resolve?: AddressResolver;
  readonly tls?: Renewable<Certificates>;
}

/** PEM texts. */
interface Certificates {
  readonly ca?: string;
  readonly cert?: string;
  readonly key?: string;
}

/** Where and how to connect. */
export interface Endpoint {
  /** `http://host:port`, `https://host:port` or `unix:/path`. */
  readonly dialled: string;
  /** Present if the connection uses TLS. */
  readonly tls?: Certificates & {
    readonly servername?: string;
    readonly checkServerIdentity: (host: string, certificate: PeerCertificate) => Error | undefined;
  };
}

/** Whether a client that was created for one endpoint also serves the other. A renewed certificate differs. */
export function isSameEndpoint(a: Endpoint, b: Endpoint): boolean {
  return (
    a.dialled === b.dialled && (['ca', 'cert', 'key'] as const).every((pem) => a.tls?.[pem] === b.tls?.[pem])
  );
}

/**
 * Translates the addresses that Restate advertises into the ones that this machine dials. Every connection to
 * a fabric, admin or ingress port is resolved here. All other code, and all plans and registers, use
 * advertised addresses.
 */
export class Dialer {
  readonly #options: DialerOptions;
  readonly #routes: ReadonlyMap<string, string>;
  readonly #resolving = new Map<string, Promise<Endpoint>>();
  readonly #agents = new Map<string, { readonly endpoint: Endpoint; readonly agent: Agent }>();

  constructor(options: DialerOptions) {
    this.#options = options;
    this.#routes = new Map(
      Object.entries(options.dial ?? {}).map(([from, to]) => [normalAddress(from), normalAddress(to)]),
    );
  }

  /** Returns the fixed route of an advertised address, if it has one. */
  route(address: string): string | undefined {
    return this.#routes.get(normalAddress(address));
  }

  /**
   * Concurrent calls share one resolution. Throws `PortError` `unavailable`, before anything has been sent.
   */
  resolve(address: string): Promise<Endpoint> {
    const advertised = normalAddress(address);
    const endpoint =
      this.#resolving.get(advertised) ??
      this.#resolve(advertised).finally(() => this.#resolving.delete(advertised));
    this.#resolving.set(advertised, endpoint);
    return endpoint;
  }

  /** Sends one request to an admin or ingress address. Throws if no response arrives in time. */
  async request(
    address: string,
    { path, timeoutMs, ...call }: HttpCall,
  ): Promise<{ readonly status: number; readonly text: string }> {
    const endpoint = await this.resolve(address);
    const origin = socketPath(endpoint.dialled) === undefined ? endpoint.dialled : 'http://localhost';
    const { statusCode, body } = await request(new URL(path, origin), {
      ...call,
      dispatcher: this.#agent(address, endpoint),
      headersTimeout: timeoutMs,
      bodyTimeout: timeoutMs,
      signal: AbortSignal.timeout(timeoutMs),
    }).catch((error: unknown) => {
      throw (isClosedConnection(error) && explainClosedConnection(endpoint.tls?.cert)) || error;
    });
    return { status: statusCode, text: await readReplyText(body) };
  }

  close(): void {
    for (const { agent } of this.#agents.values()) agent.destroy().catch(() => undefined);
    this.#agents.clear();
  }

  async #resolve(advertised: string): Promise<Endpoint> {
    const unavailable = (message: string, cause?: unknown): PortError =>
      new PortError('unavailable', { subject: `restate at ${advertised}`, message, cause });
    const supplied =
      this.route(advertised) ??
      (await this.#options.resolve?.(advertised).catch((cause: unknown) => {
        // A mistake in the configuration must not look like a failed node.
        throw cause instanceof DrError ? cause : unavailable(messageOf(cause), cause);
      }));
    const dialled = normalAddress(supplied ?? advertised);
    if (socketPath(dialled) === undefined && hostName(dialled) === undefined)
      throw unavailable(`the address is not of the form ${ADDRESS_FORMS}`);
    return /^https:/i.test(dialled) ? { dialled, tls: this.#tls(advertised, dialled) } : { dialled };
  }

  /**
   * A TCP forward presents the certificate of the advertised host, and a gateway presents its own. Both are
   * accepted.
   */
  #tls(advertised: string, dialled: string): NonNullable<Endpoint['tls']> {
    const dialledHost = hostName(dialled) ?? '';
    const advertisedHost = hostName(advertised) ?? dialledHost;
    const name = isLoopbackAddress(dialled) ? advertisedHost : dialledHost;
    return {
      ...currentValue(this.#options.tls),
      ...omitUndefined({ servername: isIP(name) === 0 ? name : undefined }),
      checkServerIdentity: (_, certificate) =>
        checkServerIdentity(advertisedHost, certificate) && checkServerIdentity(dialledHost, certificate),
    };
  }

  #agent(address: string, endpoint: Endpoint): Agent {
    const known = this.#agents.get(address);
    if (known !== undefined && isSameEndpoint(known.endpoint, endpoint)) return known.agent;
    // Closing lets the requests in flight finish.
    known?.agent.close().catch(() => undefined);
    const { dialled, tls } = endpoint;
    const agent = new Agent({ connect: { ...tls, ...omitUndefined({ socketPath: socketPath(dialled) }) } });
    this.#agents.set(address, { endpoint, agent });
    return agent;
  }
}
