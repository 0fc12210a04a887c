import type { Observation } from '../../../../src/core/evidence.ts';
import type { FindingCode } from '../../../../src/core/findings/finding.ts';
import { severityOf } from '../../../../src/core/findings/finding.ts';
import { type ClusterObservation, deriveState } from '../../../../src/core/findings/native/clusterState.ts';
import { runChecks } from '../../../../src/core/findings/native/findings.ts';
import { LOG, type World } from '../../../support/evidence.ts';

/**
 * Returns the world as `assess` observes it, including its register. `difference` overrides fields of the
 * result.
 */
export function look(world: World, difference: Partial<ClusterObservation> = {}): ClusterObservation {
  const observation = world.observe();
  const chain = world.register;
  const registered =
    chain === undefined ? [] : [{ source: 'register' as const, name: 'the register', chain }];
  return {
    observation: {
      ...observation,
      chains: [...observation.chains, ...registered],
      registers: chain === undefined ? [] : [{ logId: LOG, chain }],
    },
    metaStore: { kind: 'test', health: 'ok', members: [] },
    unreadable: new Map(),
    ...difference,
  };
}

export const found = (world: World, difference: Partial<ClusterObservation> = {}) =>
  runChecks(deriveState(look(world, difference)));

/** Returns the codes of the findings that are more severe than `info`. */
export const wrong = (world: World, difference: Partial<ClusterObservation> = {}) =>
  found(world, difference)
    .filter((one) => severityOf(one) !== 'info')
    .map((one) => one.code);

export const foundAs = (code: FindingCode, world: World, difference: Partial<ClusterObservation> = {}) =>
  found(world, difference).filter((one) => one.code === code);

/** Returns the messages of the findings with the given code. */
export const saidAs = (code: FindingCode, world: World, difference: Partial<ClusterObservation> = {}) =>
  foundAs(code, world, difference).map((one) => one.message);

/** Builds a `difference` for `look` that adds observations which a `World` cannot model. */
export const observing = (world: World, seen: Partial<Observation>): Partial<ClusterObservation> => ({
  observation: { ...look(world).observation, ...seen },
});
