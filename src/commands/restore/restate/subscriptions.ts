import { z } from 'zod';
import { parseAcceptLoss } from '../../../cli/acceptLoss.ts';
import { type Cli, confirmApply } from '../../../cli/app.ts';
import type { Options } from '../../../cli/options.ts';
import { sameCommand } from '../../../cli/typed.ts';
import { encodeConsent } from '../../../core/consent.ts';
import { EXIT, type ExitCode } from '../../../core/errorCatalogue.ts';
import { refusal } from '../../../core/errors.ts';
import {
  describeSubscriptions,
  type PausedSubscription,
  pausedSubscriptionSchema,
} from '../../../core/restate/application/subscriptions.ts';
import { takeSet } from '../../../engines/restate/backup/registerSets.ts';
import type { RestateConnection } from '../../../engines/restate/connection.ts';
import { inspectSubscriptions, resumeSubscriptions } from '../../../engines/restate/restore/subscriptions.ts';

export const resumedSubscriptionsSchema = z.object({
  applied: z.boolean(),
  subscriptions: z.array(pausedSubscriptionSchema),
});

/** `restore --resume-subscriptions`. It needs no journal, because its only change is one compare-and-set. */
export async function resumePausedSubscriptions(
  app: Cli,
  connection: RestateConnection,
  options: Options<'restore'>,
): Promise<ExitCode> {
  // This throws if the nodes belong to another cluster.
  await takeSet(connection.cluster, connection.config.cluster);
  const paused = await inspectSubscriptions(connection);
  const text = describeSubscriptions(paused).join('\n');
  if (paused.length === 0 || !options.flag('apply')) {
    const result = { applied: false, subscriptions: paused };
    const next = paused.length === 0 ? undefined : sameCommand(app.typed, '--apply');
    app.out.result(result, () => text || 'OK: no subscription is paused.', next);
    return paused.every(({ position }) => position === 'rewound') ? EXIT.done : EXIT.attention;
  }
  app.reporter.text(text);
  const acceptLoss = parseAcceptLoss(options, 'restore --resume-subscriptions');
  assertRewound(paused.filter(({ group }) => !acceptLoss.has(group)));
  await confirmApply(
    app,
    connection.config.cluster,
    'Events that a group skips can never be delivered later.',
  );
  const subscriptions = await resumeSubscriptions(connection, paused, () => true);
  app.out.result({ applied: true, subscriptions }, () => describeSubscriptions(subscriptions).join('\n'));
  return EXIT.done;
}

const REFUSALS = {
  replaced: {
    problem: 'The topics of these consumer groups were replaced, and Restate would drop their new events',
    remedy: 'Replace their subscriptions as shown above',
  },
  expired: {
    problem: 'The topics of these consumer groups no longer have some events that the cluster may lack',
    remedy: 'Rewind the groups as shown above, so that no other event is lost',
  },
  ahead: {
    problem: 'These consumer groups are not rewound, and would lose events permanently',
    remedy: 'Rewind the groups and repeat the command',
  },
  unchecked: {
    problem:
      'These consumer groups could not be checked, and would lose events permanently unless they are rewound',
    remedy:
      'Rewind the groups and repeat the command. If the check cannot succeed, compare their offsets with ' +
      '`kafka-consumer-groups.sh --describe`',
  },
} as const;

/** A group that could not be checked may be ahead, so it needs the same consent as one that is. */
function assertRewound(subscriptions: readonly PausedSubscription[]): void {
  const found = Object.entries(REFUSALS).flatMap(([kind, texts]) => {
    const own = subscriptions.filter(({ topicState, position }) => (topicState ?? position) === kind);
    return own.length === 0 ? [] : { ...texts, groups: [...new Set(own.map(({ group }) => group))] };
  });
  const groups = new Set(found.flatMap((one) => one.groups));
  const needs = [...groups].map((subject) => encodeConsent({ kind: 'accept-loss', subject }));
  if (needs.length === 0) return;
  throw refusal('E_CONSENT_MISSING', {
    message: found.map(({ problem, groups }) => `${problem}: ${groups.join(', ')}.`).join(' '),
    hint: `${found.map(({ remedy }) => `${remedy}.`).join(' ')} To give up those events, add ${needs.join(' ')}.`,
    context: { needs },
  });
}
