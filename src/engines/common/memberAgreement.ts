import { refusal } from '../../core/errors.ts';
import { findDivergence } from '../../core/findings/divergence.ts';
import { adviceText } from '../../core/text.ts';
import type { MetaStore, MetaStoreHealth } from '../../log/metaStore.ts';
import type { RegisterStore } from '../../log/registerStore.ts';

/**
 * Throws if the members of an etcd cluster are known to hold different data. Each member evaluates the condition
 * of a write against its own data, so the member that confirms a write may be the only one that has applied it.
 */
export async function assertMembersAgree(store: MetaStore | RegisterStore): Promise<void> {
  if (store.description.kind === 'etcd') refuseDivergence(await store.health({ comparesMembers: true }));
}

/** The same check, for members that have already been compared. */
export function refuseDivergence(health: Pick<MetaStoreHealth, 'members'>): void {
  const [finding] = findDivergence(health);
  if (finding === undefined) return;
  const { message, next } = finding;
  throw refusal('E_METASTORE_DIVERGED', { message, ...(next && { hint: `Run ${adviceText(next)}.` }) });
}
