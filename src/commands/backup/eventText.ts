import { describeGeneration } from '../../core/native/generation.ts';
import { versionsText } from '../../core/restate/text.ts';
import { durationText, momentText, plural } from '../../core/text.ts';
import type { FollowEvent } from '../../engines/common/follow/status.ts';

const HISTORY_REASONS = {
  first: '',
  gap: ', after a gap',
  diverged: ', because a recovery or a restore changed the logs',
} as const;

/** The line that the follower prints for an event without `--json`. */
export function formatEvent(event: FollowEvent): string {
  switch (event.event) {
    case 'started': {
      const metrics = event.metrics === null ? '' : `, metrics at ${event.metrics}`;
      return [
        `backing up continuously to ${event.repository}${metrics}`,
        ...event.problems.map((one) => `NOT GUARANTEED: ${one}`),
      ].join('\n');
    }
    case 'reloaded':
      return `reloaded ${event.file}`;
    case 'following':
      return (
        `log ${event.logId}: ` +
        `${event.from === null ? 'from its first version' : `after version ${event.from}`}`
      );
    case 'snapshot': {
      const more = [
        event.added.length > 0 ? `with ${event.added.join(', ')}` : '',
        event.gaps.length > 0 ? `without ${event.gaps.join(', ')}` : '',
      ].filter((text) => text !== '');
      const was = event.outcome === 'there' ? 'already existed' : 'written';
      return (
        `log ${event.logId}: version ${event.version} of generation ` +
        `${describeGeneration(event.generation)} ${[was, ...more].join(', ')}`
      );
    }
    case 'registers':
      return (
        `${event.id}: ${versionsText(event.versions)}` +
        `${event.source === 'caches' ? ", from the nodes' caches" : ''}`
      );
    case 'restorePoint':
      return (
        `restore point ${event.id}: appends paused for ${durationText(event.pauseMs)}` +
        `${event.deleted.length === 0 ? '' : `, ${event.deleted.length} older ones deleted`}`
      );
    case 'history':
      return event.isNew
        ? `archiving records into the new history ${event.number}${HISTORY_REASONS[event.reason]}`
        : `archiving records into history ${event.number}`;
    case 'base':
      return (
        `base ${event.id}: moments from ${momentText(event.at)} on can be ` +
        `restored${event.deleted === 0 ? '' : `; ${event.deleted} expired objects deleted`}`
      );
    case 'testRestore':
      return `test restore ${event.ok ? 'passed' : 'FAILED'} after ${durationText(event.durationMs)}`;
    case 'alarm':
      return `ALARM ${event.kind}: ${event.message}`;
    case 'cleared':
      return `cleared: ${event.finding ?? event.kind}${event.logId === null ? '' : ` of log ${event.logId}`}`;
    case 'ended':
      return (
        `ended: ${plural(event.snapshots, 'snapshot')}${event.logs === 0 ? '' : ` of ${plural(event.logs, 'log')}`}, ` +
        `${plural(event.gaps, 'gap')}, ${plural(event.failures, 'failed attempt')}${event.ok ? '' : '; attention is needed'}`
      );
  }
}
