import { ignorePortError } from '../../../core/errors.ts';
import type { RestateClient } from '../client/client.ts';
import { FabricConnection } from '../client/fabric/connection.ts';
import { observeNode, readIdent } from '../client/nodes.ts';
import type { NodeLocation } from '../cluster.ts';
import { belongsHere, connectTo, readDirectoryUse } from '../nodes/localEvidence.ts';
import type { NodeProbe, ShutdownListener } from '../nodes/nodeWatch.ts';
import { cachedNodes } from './identity.ts';

/** Gathers evidence about a node's process from the network and from local files. */
export class GrpcNodeProbe implements NodeProbe {
  readonly #client: RestateClient;
  readonly #locations: readonly NodeLocation[];
  readonly #timeoutMs: number;
  /** For each node that was seen answering: whether it used the directory on this machine at that time. */
  readonly #usesLocalDirectory = new Map<string, boolean>();

  constructor(client: RestateClient, locations: readonly NodeLocation[], timeoutMs: number) {
    this.#client = client;
    this.#locations = locations;
    this.#timeoutMs = timeoutMs;
  }

  async answers(node: NodeLocation): Promise<boolean> {
    if ((await ignorePortError(() => readIdent(this.#client, node.address))) === undefined) return false;
    if (this.#usesLocalDirectory.get(node.name) !== true)
      this.#usesLocalDirectory.set(node.name, (await readDirectoryUse(node)) === 'used');
    return true;
  }

  async localState(node: NodeLocation): ReturnType<NodeProbe['localState']> {
    const use = await readDirectoryUse(node);
    if (use !== 'unused') return use === 'used' ? 'running' : 'unknown';
    const isLocal = this.#usesLocalDirectory.get(node.name);
    if (isLocal !== undefined) return isLocal ? 'stopped' : 'unknown';
    if (!(await belongsHere(node, this.#locations))) return 'unknown';
    // A listener may be the node itself, frozen in another container or running with a deleted directory.
    const dialled = this.#client.dialer.route(node.address) ?? node.address;
    return (await connectTo(dialled)) === 'refused' ? 'stopped' : 'unknown';
  }

  async listenForShutdown({ name, address }: NodeLocation): Promise<ShutdownListener | undefined> {
    const observed = await observeNode(this.#client, address);
    if (observed.answer.kind !== 'answered') return undefined;
    const { clusterName, node: own } = observed.answer.ident;
    // If the configuration lists no nodes, a node is named by its address.
    const id = name === address ? own?.id : cachedNodes(observed)?.nodes.find((one) => one.name === name)?.id;
    if (id === undefined) return undefined;
    const target = { address, clusterName, timeoutMs: this.#timeoutMs };
    const connection = await ignorePortError(async () =>
      FabricConnection.open(await this.#client.channel(address), target),
    );
    if (connection?.nodeId === id) return connection;
    // A load balancer or a wrong port-forward has led to another node, whose shutdown would prove nothing.
    connection?.close();
    return undefined;
  }
}
