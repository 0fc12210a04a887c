import { listed } from '../../text.ts';

/**
 * Decides whether deployments may be those of another cluster that has used the metadata store. A registration keeps the
 * earlier deployments, so each version of a cluster's own has one in common with the version before it. Their addresses
 * show nothing, because a staging cluster may call the same ones.
 */

export interface DeploymentsVersion {
  readonly version: number;
  readonly deployments: readonly { readonly id: string; readonly address: string }[];
}

export interface LoggedDeployments {
  /** The versions that a log holds, oldest first. */
  readonly versions: readonly DeploymentsVersion[];
  /** Whether the log was read from its first record on. */
  readonly isWhole: boolean;
}

export function areRelated(one: DeploymentsVersion, other: DeploymentsVersion): boolean {
  return one.deployments.some(({ id }) => other.deployments.some((deployment) => deployment.id === id));
}

/**
 * Returns the addresses of the `current` deployments, unless the logged versions lead to them from the cluster's `own`, or
 * from the start of the log. Quick releases can leave such a gap too, so only the operator knows whose they are.
 */
export function listUnrelated(
  { versions, isWhole }: LoggedDeployments,
  { own, current }: { readonly own: DeploymentsVersion | undefined; readonly current: DeploymentsVersion },
): string[] | undefined {
  const logged = versions.filter(
    ({ version }) => (own?.version ?? 0) < version && version <= current.version,
  );
  const lacksStart = own === undefined && !isWhole && (logged[0]?.version ?? 1) > 1;
  const hasGap = [...logged, current].some((later, index) => {
    const earlier = logged[index - 1] ?? own;
    const isEitherEmpty = !earlier?.deployments.length || later.deployments.length === 0;
    return !isEitherEmpty && !areRelated(earlier, later);
  });
  return lacksStart || hasGap ? [...new Set(current.deployments.map(({ address }) => address))] : undefined;
}

export function describeUnrelated(addresses: readonly string[]): string {
  return (
    `Nothing links the deployments at ${listed(addresses)} to this cluster’s earlier ones. If another cluster has ` +
    'used this metadata store, they may be that cluster’s, and calls would go to its services.'
  );
}
