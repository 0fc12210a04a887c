import type { LifecycleRule as GcsRule } from '@google-cloud/storage';
import { plural } from '../../../core/text.ts';
import type { LifecycleRule } from '../bucketRepository.ts';

/** Conditions that only a replaced version, or an object with a custom time, can meet. */
const NEVER_MET = [
  'daysSinceNoncurrentTime',
  'noncurrentTimeBefore',
  'daysSinceCustomTime',
  'customTimeBefore',
] as const;

/** Every storage class of Google Cloud can be read at once, so only deletion matters. */
export function convertGcsRule({ action, condition }: GcsRule, index: number): LifecycleRule[] {
  const { age, isLive, numNewerVersions = 0, matchesPrefix = [''] } = condition;
  const isForOthers = isLive === false || numNewerVersions > 0 || NEVER_MET.some((name) => name in condition);
  if (action.type !== 'Delete' || isForOthers) return [];
  const when = age === undefined ? 'that meet its conditions' : `after ${plural(age, 'day')}`;
  return [{ name: `number ${index + 1}`, action: 'deletes', when, prefixes: matchesPrefix }];
}
