import { z } from 'zod';
import { type Cli, confirmApply } from '../../../cli/app.ts';
import type { Options } from '../../../cli/options.ts';
import { sameCommand } from '../../../cli/typed.ts';
import { encodeConsent } from '../../../core/consent.ts';
import { EXIT, type ExitCode } from '../../../core/errorCatalogue.ts';
import { refusal } from '../../../core/errors.ts';
import {
  describeSubscriptions,
  pausedSubscriptionSchema,
} from '../../../core/restate/application/subscriptions.ts';
import { takeSet } from '../../../engines/restate/backup/registerSets.ts';
import type { RestateConnection } from '../../../engines/restate/connection.ts';
import { inspectSubscriptions, resumeSubscriptions } from '../../../engines/restate/load/subscriptions.ts';

export const resumedSubscriptionsSchema = z.object({
  applied: z.boolean(),
  subscriptions: z.array(pausedSubscriptionSchema),
});

/**
 * `restore --resume-subscriptions`. It needs no journal, because its only change is one compare-and-set. If
 * Kafka cannot be asked, the operator's confirmation is the evidence that the groups are rewound.
 */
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
  const ahead = paused
    .filter(({ position, group }) => position === 'ahead' && !options.texts('acceptLoss').includes(group))
    .map(({ group }) => group);
  const needs = [...new Set(ahead)].map((subject) => encodeConsent({ kind: 'accept-loss', subject }));
  if (needs.length > 0)
    throw refusal('E_CONSENT_MISSING', {
      message: `These consumer groups are not rewound, and would lose events permanently: ${ahead.join(', ')}.`,
      hint: `Rewind them and repeat the command, or give up the events with ${needs.join(' ')}.`,
      context: { needs },
    });
  await confirmApply(
    app,
    connection.config.cluster,
    'Events that a group skips can never be delivered later.',
  );
  const subscriptions = await resumeSubscriptions(connection, paused, () => true);
  app.out.result({ applied: true, subscriptions }, () => describeSubscriptions(subscriptions).join('\n'));
  return EXIT.done;
}
