import { type Options } from '../../../../cli/options.ts';
import { DrError, refusal, usageError } from '../../../../core/errors.ts';
import type { FoundSet } from '../../../../core/restate/sets.ts';
import type { RestateContext } from '../../../../engines/restate/context.ts';
import {
  type CopyMapping,
  listEndpoints,
  type Mapped,
  withoutPassword,
} from '../../../../engines/restate/load/copySchema.ts';
import { pollUntil } from '../../../../system/retry.ts';

/**
 * `restore --as-copy`: the operator's mappings, and the check that the copy's nodes write to no place of the
 * original.
 */

type Pair = readonly [from: string, to: string];

export interface CopyRequest {
  readonly deployments: readonly Pair[];
  readonly kafkaClusters: readonly Pair[];
}

/** Returns `undefined` without `--as-copy`. */
export function parseCopyRequest(options: Options<'restore'>): CopyRequest | undefined {
  const deployments = options.texts('mapDeployment').map((text) => parsePair('--map-deployment', text));
  const kafkaClusters = options.texts('mapKafka').map((text) => parsePair('--map-kafka', text));
  for (const [, to] of kafkaClusters)
    if (!to.split(',').every((broker) => /^(\w+:\/\/)?[\w.[\]:-]+:\d+$/.test(broker)))
      throw usageError('--map-kafka takes brokers of the form host:port, separated by commas.');
  if (options.flag('asCopy')) return { deployments, kafkaClusters };
  if (deployments.length + kafkaClusters.length === 0) return undefined;
  throw usageError('--map-deployment and --map-kafka apply only with --as-copy.');
}

function parsePair(flag: string, text: string): Pair {
  const [, from, to] = /^([^=]+)=(.+)$/.exec(text) ?? [];
  if (from === undefined || to === undefined) throw usageError(`${flag} takes a value of the form OLD=NEW.`);
  if (withoutPassword(to) !== to) throw usageError(`The new address of ${flag} must not contain a password.`);
  return [from, to];
}

/** Applies the operator's mappings to the deployments and subscriptions of the restored moment. */
export function resolveMapping(old: FoundSet, request: CopyRequest): CopyMapping {
  const endpoints = listEndpoints(old);
  if (endpoints === undefined) {
    if (request.deployments.length + request.kafkaClusters.length === 0)
      return { deployments: [], kafkaClusters: [] };
    throw refusal('E_NOT_RESTORABLE', {
      message:
        'The backup stores its deployments in Restate’s compact encoding, which vlog-dr cannot rewrite.',
      hint:
        'Restore the copy without --map-deployment and --map-kafka, ' +
        'and register its deployments afterwards.',
    });
  }
  const deployments = applyPairs('--map-deployment', endpoints.deployments, request.deployments);
  return {
    deployments: deployments.map(checkKind),
    kafkaClusters: applyPairs('--map-kafka', endpoints.kafkaClusters, request.kafkaClusters),
  };
}

function normalize(address: string): string {
  return /^https?:/i.test(address) && URL.canParse(address)
    ? new URL(address).href.replace(/\/+$/, '')
    : address.replace(/^\w+:\/\//, '').toLowerCase();
}

function applyPairs(flag: string, endpoints: readonly Mapped[], pairs: readonly Pair[]): Mapped[] {
  const matches = ({ id, from }: Mapped, wanted: string): boolean =>
    id === wanted || (from !== undefined && normalize(from) === normalize(withoutPassword(wanted)));
  const taken = new Set(endpoints.flatMap(({ from }) => from?.split(',') ?? []).map(normalize));
  for (const [from, to] of pairs) {
    if (!endpoints.some((endpoint) => matches(endpoint, from))) {
      const known = endpoints.map((one) => (one.from === undefined ? one.id : `${one.id} (${one.from})`));
      throw usageError(
        `${flag}: the restored moment does not have ${withoutPassword(from)}. ` +
          `It has ${known.join(', ') || 'none'}.`,
      );
    }
    if (to.split(',').some((address) => taken.has(normalize(address))))
      throw usageError(`${flag}: the original cluster uses ${to}. A copy needs another address.`);
  }
  return endpoints.map((endpoint) => {
    const [to, other] = new Set(pairs.flatMap(([from, to]) => (matches(endpoint, from) ? [to] : [])));
    if (other !== undefined)
      throw usageError(`${flag}: ${endpoint.id} is mapped to both ${to} and ${other}.`);
    return to === undefined ? endpoint : { ...endpoint, to };
  });
}

/** A node that cannot parse an address cannot load any deployment, so the address is checked here. */
function checkKind(deployment: Mapped): Mapped {
  const { id, from, to } = deployment;
  if (to === undefined) return deployment;
  if (from?.startsWith('arn:')) {
    if (/^arn:[\w-]+:lambda:[\w-]+:\d+:function:[\w-]+:[\w$-]+$/.test(to)) return deployment;
    throw usageError(`--map-deployment: ${id} is a Lambda function, so it needs an ARN with a version.`);
  }
  if (/^https?:\/\//.test(to) && URL.canParse(to)) return { ...deployment, to: new URL(to).href };
  throw usageError(`--map-deployment: ${id} needs an address that begins with http:// or https://.`);
}

/** A node answers queries a moment after it has joined. */
const REPORTING = { forMs: 60_000, everyMs: 250 };

/**
 * Nodes that were configured like the original's would write their snapshots into its destination. They
 * report their settings only after they have joined, so this is checked before their partitions start.
 */
export async function assertOwnDestination(
  { cluster, clock }: RestateContext,
  { destination, nodes }: { readonly destination?: string; readonly nodes: readonly unknown[] },
): Promise<void> {
  const locate = (url: string): string => url.replace(/^\w+:\/\/([^/]*@)?|\/*(\?.*)?$/g, '');
  const isComplete = (urls: readonly unknown[]): boolean => urls.length >= nodes.length;
  const found = await pollUntil(clock, REPORTING, () => cluster.snapshotDestinations(), isComplete);
  const foreign = found
    .flatMap((url) => url ?? [])
    .find((url) => destination === undefined || locate(url) !== locate(destination));
  if (isComplete(found) && foreign === undefined) return;
  const problem =
    foreign === undefined
      ? 'Some nodes of the copy do not report their snapshot destination'
      : `A node of the copy has the snapshot destination ${locate(foreign)}`;
  throw new DrError('E_CONFIG', {
    message: `${problem}, which may be that of the original cluster. No partition was started.`,
    hint: `${destination === undefined ? 'Remove `worker.snapshots.destination` from' : `Set \`worker.snapshots.destination = "${destination}"\` in`} Restate’s configuration, restart the nodes, and resume the run.`,
  });
}
