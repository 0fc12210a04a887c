import { posix } from 'node:path';
import type { V1Container, V1Pod, V1StatefulSet } from '@kubernetes/client-node';
import type { KubernetesTarget } from '../../../config/config.ts';
import { hostName, normalAddress } from '../../../config/restateAddresses.ts';
import { shellText } from '../../../core/commandLine.ts';
import { DrError, isPortError } from '../../../core/errors.ts';
import type { Reporter } from '../../../system/ports.ts';
import { KubernetesApi } from '../../hosts/kubernetes/api.ts';
import * as pods from '../../hosts/kubernetes/pods.ts';
import { PortForwards } from '../../hosts/kubernetes/portForward.ts';
import type { HostContext } from '../../hosts/open.ts';
import { requireSuccess } from '../../hosts/program.ts';
import type { AddressResolver } from '../client/dialer.ts';
import type { NodeLocation } from '../cluster.ts';
import { readRemoteMarker } from './scripts.ts';

export interface DiscoveryRequest extends KubernetesTarget {
  /** Limits the search to one StatefulSet. */
  readonly statefulSet?: string;
}

/** The Restate pods of a namespace, before a configuration exists. Nothing is changed in Kubernetes. */
export interface Discovery {
  readonly context: string | undefined;
  /** The fabric addresses that the pods' specifications imply. */
  readonly addresses: readonly string[];
  readonly resolve: AddressResolver;
  /** Describes every pod as a node. The names and addresses that the cluster itself lists take precedence. */
  locate(listed: readonly NodeLocation[]): Promise<NodeLocation[]>;
  close(): Promise<void>;
}

interface Member {
  readonly statefulSet: V1StatefulSet;
  readonly pod: V1Pod;
  readonly container: V1Container;
  readonly node: NodeLocation & { readonly pod: string };
}

export async function discover(
  request: DiscoveryRequest,
  { clock, reporter, interrupt }: HostContext,
): Promise<Discovery> {
  const api = await KubernetesApi.open(request, { interrupt });
  const members = await listMembers(api, request);
  const nodes = members.map(({ node }) => node);
  const forwards = new PortForwards(api, nodes, clock);
  return {
    context: api.context,
    addresses: nodes.map(({ address }) => address),
    resolve: (address) => forwards.resolve(address),
    close: () => forwards.close(),
    async locate(listed) {
      const located: NodeLocation[] = [];
      for (const set of new Set(members.map(({ statefulSet }) => statefulSet))) {
        const own = members
          .filter(({ statefulSet }) => statefulSet === set)
          .map((one) => asListed(one, listed));
        const baseDir = await findBaseDir(api, own, reporter);
        for (const { pod, ...node } of own.map((member) => member.node))
          located.push({
            ...node,
            ...(pod !== node.name && { pod }),
            ...(baseDir !== undefined && { dataDir: posix.join(baseDir, node.name) }),
          });
      }
      return located;
    },
  };
}

async function listMembers(
  api: KubernetesApi,
  { namespace, statefulSet: wanted }: DiscoveryRequest,
): Promise<Member[]> {
  const [sets, existing] = await Promise.all([api.statefulSets(), api.pods()]).catch((cause: unknown) => {
    if (!isPortError(cause)) throw cause;
    throw new DrError(cause.failure === 'denied' ? 'E_CONFIG' : 'E_UNREACHABLE', {
      message: `Cannot read namespace ${namespace}: ${cause.message}. No file was written.`,
      hint: `Check that \`kubectl -n ${shellText([namespace])} get statefulsets,pods\` works with the same context.`,
      cause,
    });
  });
  const members = sets
    .filter(({ metadata }) => wanted === undefined || metadata?.name === wanted)
    .flatMap((statefulSet) =>
      pods.listPodNames(statefulSet).flatMap((name) => {
        const pod =
          existing.find(({ metadata }) => metadata?.name === name) ?? pods.podFromTemplate(statefulSet, name);
        const container = pods.findRestateContainer(pod);
        return container === undefined
          ? []
          : [{ statefulSet, pod, container, node: describeNode(pod, container) }];
      }),
    );
  if (members.length > 0) return members;
  throw new DrError('E_USAGE', {
    message:
      `Namespace ${namespace} has no StatefulSet${wanted === undefined ? '' : ` named ${wanted}`} ` +
      'that runs Restate pods. No file was written.',
    hint: "Restate's operator creates one namespace for each cluster, with the name of its RestateCluster.",
  });
}

function describeNode(pod: V1Pod, container: V1Container): Member['node'] {
  const name = pod.metadata?.name ?? '';
  const advertised = pods.readVariable(pod, container, 'RESTATE_ADVERTISED_ADDRESS');
  return {
    name: pods.readVariable(pod, container, 'RESTATE_NODE_NAME') ?? name,
    address: normalAddress(advertised ?? `http://${name}.${pod.spec?.subdomain}:${pods.FABRIC_PORT}`),
    pod: name,
  };
}

function asListed(member: Member, listed: readonly NodeLocation[]): Member {
  const found =
    listed.find(({ name }) => name === member.node.name) ??
    listed.find(({ address }) => pods.findPodAt([member.pod], hostName(address) ?? ''));
  if (found === undefined) return member;
  return { ...member, node: { ...member.node, name: found.name, address: normalAddress(found.address) } };
}

/**
 * Looks for a node's directory on the volumes of the running pods. The pods of a StatefulSet all have the
 * same layout.
 */
async function findBaseDir(
  api: KubernetesApi,
  members: readonly Member[],
  reporter: Reporter,
): Promise<string | undefined> {
  let problem = 'no running pod has it on a persistent volume';
  for (const { pod, container, node } of members.filter((one) => pods.isRunning(one.pod, one.container))) {
    const run = async (script: string) =>
      requireSuccess(`sh in pod ${node.pod}`, await api.exec(node.pod, container.name, ['sh', '-c', script]));
    const mounts = pods.listPersistentMounts(pod, container);
    const configured = pods.readVariable(pod, container, 'RESTATE_BASE_DIR') ?? '/restate-data';
    const candidates = [configured, ...mounts.map(({ mountPath }) => mountPath)];
    for (const baseDir of new Set(
      candidates.filter((path) => mounts.some((mount) => pods.isWithin(path, mount))),
    )) {
      try {
        await readRemoteMarker(run, { dataDir: posix.join(baseDir, node.name), name: node.name });
        return baseDir;
      } catch (error) {
        if (isPortError(error)) problem = error.message;
        else if (!(error instanceof DrError && error.code === 'E_USAGE')) throw error;
      }
    }
  }
  const names = members.map(({ node }) => node.name).join(', ');
  reporter.warn(`Cannot find the data directory of ${names}: ${problem}. Add \`dataDir\` to these nodes.`);
  return undefined;
}
