import type { Checker, Violation } from './checkers.ts';

/** A plan does not warn of earlier disks if no disk was ever replaced and every descriptor lists every disk. */
export const assumptionsCanMatter: Checker = function* ({ world }): Iterable<Violation> {
  if (world.wiped.size > 0) return;
  const lists = [...world.oracle.loglets.values()].map(({ descriptor }) => descriptor.stores);
  const isAlwaysListed = (storeId: string) =>
    lists.every((list) => list.some((one) => one.storeId === storeId));
  for (const { observation, plan } of world.observations) {
    const isUnchanged = observation.servers.every(
      ({ answer }) =>
        answer.kind === 'answered' && answer.damaged.length === 0 && isAlwaysListed(answer.status.storeId),
    );
    const needless = plan.assumptions.find((text) => text.includes('earlier disk'));
    if (isUnchanged && needless !== undefined)
      yield { invariant: 'an assumption is printed only where it can matter', message: needless };
  }
};
