import { z } from 'zod';
import { parseAcceptLoss } from '../../../cli/acceptLoss.ts';
import { type Cli, confirmApply } from '../../../cli/app.ts';
import type { Options } from '../../../cli/options.ts';
import { sameCommand } from '../../../cli/typed.ts';
import { canonicalJson } from '../../../core/canonical.ts';
import { flagsText } from '../../../core/commandLine.ts';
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
  // A consumer of the old cluster, or a mirror that copies offsets, may have moved a group since the first check.
  const current = await inspectSubscriptions(connection);
  if (canonicalJson(current.map(toDecision)) !== canonicalJson(paused.map(toDecision)))
    throw refusal('E_PLAN_OUT_OF_DATE', {
      message: 'A topic or a consumer group has changed since the check above. No subscription was resumed.',
      hint: 'Repeat the command.',
    });
  const subscriptions = await resumeSubscriptions(connection, current, () => true);
  app.out.result({ applied: true, subscriptions }, () => describeSubscriptions(subscriptions).join('\n'));
  return EXIT.done;
}

/** The facts to which the operator has agreed. */
function toDecision({ id, position, topicState, getsNewId }: PausedSubscription): unknown {
  return [id, position, topicState ?? null, getsNewId ?? false];
}

const REFUSALS = {
  unknown: {
    problem:
      'The position of the cluster in the topics of these consumer groups is unknown, so events may be dropped or counted twice',
    remedy:
      'Read above which events are at risk, and set the offsets as shown there, or to better ones if you know them',
  },
  expired: {
    problem: 'The topics of these consumer groups no longer have some events that the cluster may lack',
    remedy: 'Rewind the groups as shown above, so that no other event is lost',
  },
  ahead: {
    problem: 'These consumer groups are not rewound to the right offsets, and would lose or repeat events',
    remedy: 'Rewind the groups as shown above, and repeat the command',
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
    const own = subscriptions.filter(
      ({ topicState, position }) =>
        (topicState === 'unknown' || topicState === 'expired' ? topicState : position) === kind,
    );
    return own.length === 0 ? [] : { ...texts, groups: [...new Set(own.map(({ group }) => group))] };
  });
  const groups = new Set(found.flatMap((one) => one.groups));
  const needs = [...groups].map((subject) => encodeConsent({ kind: 'accept-loss', subject }));
  if (needs.length === 0) return;
  throw refusal('E_CONSENT_MISSING', {
    message: found.map(({ problem, groups }) => `${problem}: ${groups.join(', ')}.`).join(' '),
    hint: `${found.map(({ remedy }) => `${remedy}.`).join(' ')} To accept that, add ${flagsText(needs)}.`,
    context: { needs },
  });
}
