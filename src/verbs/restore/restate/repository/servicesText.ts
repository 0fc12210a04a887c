import type { Services } from '../../../../core/restate/services.ts';
import { listOf } from '../../../../core/text.ts';
import { truncateLines } from '../../../../plans/text.ts';

/** Lists the deployments and rules of the restored moment. A plan of an earlier release has none. */
export function describeServices(services: Services | undefined): string[] {
  if (services === undefined) return [];
  const { deployments, rules = [], removed } = services;
  if (deployments === undefined)
    return [
      'The deployments of that moment are restored, but their format is unknown, so they were not checked.',
    ];
  const lines = deployments
    .toSorted((a, b) => b.serves.length - a.serves.length)
    .map(({ id, address, serves }) => {
      const role = serves.length > 0 ? `new calls of ${serves.join(', ')}` : 'no new calls';
      return `  ${id} at ${address}: ${role}`;
    });
  return listOf(
    lines.length > 0 ? 'Deployments at that moment:' : 'No deployment was registered at that moment.',
    ...truncateLines(lines),
    removed.length > 0 &&
      'These deployments had been removed by then, ' +
        `so the invocations that are still pinned to them cannot continue: ${removed.join(', ')}.`,
    rules.length > 0 && 'Rules at that moment:',
    ...truncateLines(rules.map((pattern) => `  ${pattern}`)),
  );
}
