import { inflect, listed, listOf } from '../../../core/text.ts';
import { describeOtherApplications } from './plan.ts';
import { describePostponed } from './problems.ts';
import type { NewMetaStore } from './schema.ts';

/** The effects of a new MetaStore that do not concern the logs, on either engine. */
export function describeStoreEffects(made: NewMetaStore): { applications: string[]; protection: string[] } {
  const { start, hostStates = [], unread = [], postponed = [] } = made;
  const givenUp = [...hostStates.filter(({ risk }) => risk !== undefined), ...unread].map(({ name }) => name);
  return {
    applications: listOf(
      start === 'empty' && 'The new MetaStore starts without their data.',
      ...describeOtherApplications(made),
      givenUp.length > 0 &&
        `Any data that only ${listed(givenUp)} ${inflect(givenUp.length, 'has', 'have')} is not restored.`,
    ),
    protection: listOf(postponed.length > 0 && describePostponed(postponed)),
  };
}
