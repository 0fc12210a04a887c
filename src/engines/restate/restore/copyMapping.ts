import { refusal, usageError } from '../../../core/errors.ts';
import type { CopyMapping, DeploymentMapping } from '../../../core/restate/restore/target.ts';
import type { FoundSet } from '../../../core/restate/sets.ts';
import { listEndpoints, withoutPassword } from './copySchema.ts';

type Pair = readonly [from: string, to: string];

export interface CopyRequest {
  readonly deployments: readonly Pair[];
  readonly kafkaClusters: readonly Pair[];
}

/**
 * Applies the operator's mappings to the deployments and subscriptions of the restored moment. `used` lists the
 * addresses that the original had at other times.
 */
export function resolveMapping(
  old: FoundSet,
  request: CopyRequest,
  used: readonly string[] = [],
): CopyMapping {
  const endpoints = listEndpoints(old);
  if (endpoints === undefined) {
    if (request.deployments.length + request.kafkaClusters.length === 0)
      return { deployments: [], kafkaClusters: [] };
    throw refusal('E_NOT_RESTORABLE', {
      message: 'The backup stores its deployments in an encoding that this release of vlog-dr cannot read.',
      hint:
        'Restore the copy without --map-deployment and --map-kafka, ' +
        'and register its deployments afterwards.',
    });
  }
  const deployments = applyPairs('--map-deployment', endpoints.deployments, request.deployments, used);
  return {
    deployments: deployments.map(checkKind),
    kafkaClusters: applyPairs('--map-kafka', endpoints.kafkaClusters, request.kafkaClusters, used),
  };
}

function normalize(address: string): string {
  return /^https?:/i.test(address) && URL.canParse(address)
    ? new URL(address).href.replace(/\/+$/, '')
    : address.replace(/^\w+:\/\//, '').toLowerCase();
}

function applyPairs(
  flag: string,
  endpoints: readonly DeploymentMapping[],
  pairs: readonly Pair[],
  used: readonly string[],
): DeploymentMapping[] {
  const matches = ({ id, from }: DeploymentMapping, wanted: string): boolean =>
    id === wanted || (from !== undefined && normalize(from) === normalize(withoutPassword(wanted)));
  const taken = new Set([...used, ...endpoints.flatMap(({ from }) => from?.split(',') ?? [])].map(normalize));
  for (const [from, to] of pairs) {
    if (!endpoints.some((endpoint) => matches(endpoint, from))) {
      const known = endpoints.map((one) => (one.from === undefined ? one.id : `${one.id} (${one.from})`));
      throw usageError(
        `${flag}: the restored moment does not have ${withoutPassword(from)}. ` +
          `It has ${known.join(', ') || 'none'}.`,
      );
    }
    if (to.split(',').some((address) => taken.has(normalize(address))))
      throw usageError(
        `${flag}: the original cluster uses ${to}, or has used it. A copy needs another address.`,
      );
  }
  return endpoints.map((endpoint) => {
    const [to, other] = new Set(pairs.flatMap(([from, to]) => (matches(endpoint, from) ? [to] : [])));
    if (other !== undefined)
      throw usageError(`${flag}: ${endpoint.id} is mapped to both ${to} and ${other}.`);
    return to === undefined ? endpoint : { ...endpoint, to };
  });
}

/** A node that cannot parse an address cannot load any deployment, so the address is checked here. */
function checkKind(deployment: DeploymentMapping): DeploymentMapping {
  const { id, from, to } = deployment;
  if (to === undefined) return deployment;
  if (from?.startsWith('arn:')) {
    if (/^arn:[\w-]+:lambda:[\w-]+:\d+:function:[\w-]+:[\w$-]+$/.test(to)) return deployment;
    throw usageError(`--map-deployment: ${id} is a Lambda function, so it needs an ARN with a version.`);
  }
  if (/^https?:\/\//.test(to) && URL.canParse(to)) return { ...deployment, to: new URL(to).href };
  throw usageError(`--map-deployment: ${id} needs an address that begins with http:// or https://.`);
}
