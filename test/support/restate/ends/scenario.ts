import type { Random } from '../../../../src/system/ports.ts';
import { SeededRandom } from '../../seededRandom.ts';
import { EVENTS, type EventName } from './events.ts';

export interface Recovery {
  readonly name: string;
  readonly command: 'rebuild-metastore' | 'force-new-cluster';
  readonly usesBackup: boolean;
  /** This node stays down until the recovery has finished. */
  readonly down?: string;
  /** The node that is down is missing from the configuration, as if it had joined after that was written. */
  readonly isUnlisted?: boolean;
  /** These nodes start on copies of their disks from shortly before the loss. */
  readonly older?: readonly string[];
}

/** The choices of a seed. Timing also shapes a history, so only its saved disks repeat it exactly. */
export interface Scenario {
  readonly seed: number;
  readonly store: 'builtin' | 'etcd';
  /** Restate 1.8 always uses vqueues, so this choice affects only 1.7. */
  readonly enablesVqueues: boolean;
  /** Whether a backup is made before the events. */
  readonly hasBackup: boolean;
  readonly events: readonly EventName[];
  readonly loss: 'under load' | 'just after the load' | 'when idle';
  readonly recoveries: readonly Recovery[];
}

const EVENT_COUNT = 4;
const RECOVERY_COUNT = 4;

export function drawScenario(seed: number): Scenario {
  const random = new SeededRandom(seed);
  // Eight consecutive seeds cover every combination of these three choices.
  const [isEtcd, enablesVqueues, hasBackup] = [1, 2, 4].map((bit) => (seed & bit) !== 0);
  const store = isEtcd ? 'etcd' : 'builtin';
  const events = shuffle(random, Object.keys(EVENTS) as EventName[]).slice(0, EVENT_COUNT);
  const [loss] = shuffle(random, ['under load', 'under load', 'just after the load', 'when idle'] as const);
  const rebuild = { command: 'rebuild-metastore', usesBackup: hasBackup } as const;
  const [down, ...others] = shuffle(random, ['n1', 'n2', 'n3']);
  const recoveries: Recovery[] = [
    { ...rebuild, name: 'all-nodes' },
    ...(isEtcd ? [{ ...rebuild, name: 'etcd-snapshot', command: 'force-new-cluster' } as const] : []),
    ...(hasBackup ? [{ ...rebuild, name: 'no-backup', usesBackup: false }] : []),
    { ...rebuild, name: `${down}-down`, down },
    { ...rebuild, name: 'older-disks', older: others },
    { ...rebuild, name: `${others[0]}-unlisted`, down: others[0], isUnlisted: true },
  ].slice(0, RECOVERY_COUNT);
  return { seed, store, enablesVqueues, hasBackup, events, loss, recoveries };
}

function shuffle<T>(random: Random, items: readonly T[]): T[] {
  const rest = [...items];
  return items.flatMap(() => rest.splice(random.below(rest.length), 1));
}
