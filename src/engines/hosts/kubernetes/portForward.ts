import { isIP, type Socket } from 'node:net';
import { Writable } from 'node:stream';
import type { V1Pod } from '@kubernetes/client-node';
import { hostName } from '../../../config/restateAddresses.ts';
import { DrError, ignorePortError } from '../../../core/errors.ts';
import type { Clock } from '../../../system/ports.ts';
import { listenPrivately, type PrivatePort } from '../../../system/privatePort.ts';
import type { HostedServer } from '../driver.ts';
import type { KubernetesApi } from './api.ts';
import { findPodAt, podName } from './pods.ts';

/** A pod gets a new IP address whenever it is recreated, so a listing is used only briefly. */
const LISTING_MS = 2_000;

/**
 * Reaches the nodes through the API server. Each port of a pod gets one private port on loopback, and each
 * connection gets its own stream, so a forward keeps working when the pod is recreated.
 */
export class PortForwards {
  readonly #api: KubernetesApi;
  readonly #nodes: readonly HostedServer[];
  readonly #clock: Clock;
  readonly #servers = new Map<string, Promise<PrivatePort>>();
  #listing: { readonly at: number; readonly pods: Promise<V1Pod[]> } | undefined;
  #isPermitted = false;

  constructor(api: KubernetesApi, nodes: readonly HostedServer[], clock: Clock) {
    this.#api = api;
    this.#nodes = nodes;
    this.#clock = clock;
  }

  /** An `AddressResolver`. It leaves alone an address that belongs to no pod of the namespace. */
  async resolve(advertised: string): Promise<string | undefined> {
    const host = hostName(advertised);
    if (host === undefined) return undefined;
    await this.#assertPermitted();
    const pod = await this.#findPod(host);
    if (pod === undefined) return undefined;
    const { protocol, port } = new URL(advertised);
    const server = await this.#listener(pod, Number(port || (protocol === 'https:' ? 443 : 80)));
    return `${protocol}//127.0.0.1:${server.port}`;
  }

  async close(): Promise<void> {
    const servers = await Promise.allSettled(this.#servers.values());
    this.#servers.clear();
    for (const server of servers) if (server.status === 'fulfilled') await server.value.close();
  }

  /** Without this check, a missing permission would look like a cluster whose nodes are all down. */
  async #assertPermitted(): Promise<void> {
    this.#isPermitted ||=
      (await ignorePortError(() => this.#api.isAllowed('get', 'pods/portforward'), 'denied')) ?? false;
    if (this.#isPermitted) return;
    throw new DrError('E_CONFIG', {
      message:
        `Kubernetes does not let these credentials forward ports in namespace ${this.#api.namespace}. ` +
        'No node was contacted.',
      hint: 'Log in again, or grant `get` and `create` on `pods/portforward`.',
    });
  }

  async #findPod(host: string): Promise<string | undefined> {
    const configured = this.#nodes.find(({ address }) => hostName(address) === host);
    if (configured !== undefined && isIP(host) === 0) return podName(configured);
    if (this.#listing === undefined || this.#clock.now() > this.#listing.at + LISTING_MS)
      this.#listing = { at: this.#clock.now(), pods: this.#api.pods() };
    const pods = await this.#listing.pods;
    // A configured IP address stands for its node, whose pod may have been recreated with another one since.
    const own = configured && pods.find(({ metadata }) => metadata?.name === podName(configured));
    return (own ?? findPodAt(pods, host))?.metadata?.name;
  }

  #listener(pod: string, port: number): Promise<PrivatePort> {
    const key = `${pod}:${port}`;
    const server = this.#servers.get(key) ?? this.#listen(pod, port);
    this.#servers.set(key, server);
    return server;
  }

  #listen(pod: string, port: number): Promise<PrivatePort> {
    return listenPrivately((socket) => {
      // The client sees a closed connection, and reports the node as unreachable.
      this.#connect(socket, pod, port).catch(() => socket.destroy());
    });
  }

  async #connect(socket: Socket, pod: string, port: number): Promise<void> {
    const errors = new Writable({
      write(chunk: Buffer, _, done) {
        if (chunk.length > 0) socket.destroy();
        done();
      },
    });
    const channel = await this.#api.forward(pod, port, socket, errors);
    channel.on('close', () => socket.end());
    if (socket.destroyed) channel.terminate();
    else socket.resume().once('close', () => channel.terminate());
  }
}
