import type { Chain } from '../../../core/chain.ts';
import { zoneOf } from '../../../core/durability.ts';
import type { Observation } from '../../../core/evidence.ts';
import { dependsOnLocations, NO_LOCATIONS, recordedLocations } from '../../../core/pastLocations.ts';
import type { Consent } from '../../../core/reconstruct/consent.ts';
import { chainsOf, copiesOf } from '../../../core/reconstruct/order.ts';
import { type Reconstruction, type Recovery, reconstructLog } from '../../../core/reconstruct/reconstruct.ts';
import { consentNeeded } from './consent.ts';

/**
 * A server can be moved without leaving a record. If a log would need another consent without the recorded
 * locations, this returns the ones that the plan must assume, such as `s2 (eu/b)`.
 */
export function listAssumedZones(
  { observation, consent }: { readonly observation: Observation; readonly consent: Consent },
  rebuilt: Reconstruction,
  recovery: Recovery,
): string[] {
  const { logId } = rebuilt;
  const hasZoneRule = (terms: Pick<Chain, 'nextRules'>) => terms.nextRules.some(dependsOnLocations);
  const mayMatter =
    copiesOf(observation, logId).some(({ state }) => hasZoneRule(state.descriptor)) ||
    chainsOf(observation, logId).some(({ chain }) => hasZoneRule(chain));
  if (!mayMatter) return [];
  const locations = recordedLocations(observation);
  const unlocated = reconstructLog(observation, logId, consent, { ...recovery, locations: NO_LOCATIONS });
  const needs = consentNeeded(rebuilt, observation, locations);
  const isSame =
    unlocated.reliesOnRepository === rebuilt.reliesOnRepository &&
    consentNeeded(unlocated, observation, NO_LOCATIONS).join() === needs.join();
  if (isSame) return [];
  return observation.servers.flatMap(({ serverId, answer }) => {
    const recorded = locations.get(serverId);
    const isIntact =
      answer.kind === 'answered' &&
      !answer.offline &&
      answer.damaged.length === 0 &&
      recorded?.stores.size === 1 &&
      recorded.stores.has(answer.status.storeId);
    return recorded === undefined || isIntact ? [] : `${serverId} (${zoneOf(recorded.location)})`;
  });
}
