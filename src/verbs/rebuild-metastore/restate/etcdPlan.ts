import { listVersions } from '../../../core/registerSet.ts';
import type { EtcdRemains } from '../../../engines/metastore/survivors.ts';
import { describeMember, describeSurvivor, placeMembers } from '../../../plans/newMetaStore/plan.ts';
import type { NewEtcd } from './schema.ts';

/**
 * Plans how to create an etcd with a majority from the remains of the old one. Returns `undefined` if the etcd already
 * has a majority and no member needs to be added.
 */
export function planNewEtcd(
  remains: EtcdRemains,
  { growTo, token }: { readonly growTo: number; readonly token: string },
): NewEtcd | undefined {
  const { members, serving, survivors, chosen } = remains;
  const start = serving.length > 0 ? 'running' : chosen === undefined ? 'empty' : 'survivor';
  const placement = placeMembers({ engine: 'etcd', members, serving, chosen, growTo }, start);
  if (start === 'running' && placement.additions.length === 0) return undefined;
  return {
    start,
    token,
    growTo,
    members: members.map((member) => describeMember(member, serving)),
    survivors: survivors.map((one) =>
      describeSurvivor(one, listVersions(one.contents?.registers ?? new Map()), one === chosen),
    ),
    ...placement,
  };
}
