import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { sha256 } from '../../../core/canonical.ts';
import {
  attempt,
  causeOf,
  ignoreDrError,
  ignorePortError,
  isPortError,
  PortError,
} from '../../../core/errors.ts';
import type { RegisterSet } from '../../../core/registerSet.ts';
import { formatSubscriptionId } from '../../../core/restate/application/invocationId.ts';
import { judgePosition, type Verdict } from '../../../core/restate/application/kafkaPosition.ts';
import {
  lowestOffsets,
  type PausedSubscription,
  type Subscription,
} from '../../../core/restate/application/subscriptions.ts';
import { SCHEMA } from '../../../core/restate/values.ts';
import { listOf } from '../../../core/text.ts';
import { replaceFileAt } from '../../../system/files.ts';
import { retry } from '../../../system/retry.ts';
import type { RestateContext } from '../context.ts';
import { withSchemaVersion } from '../format/schemaRegister.ts';
import {
  FROM_EARLIEST,
  lacksPosition,
  listSubscriptions,
  type StoredSubscription,
  withoutPause,
  withPaused,
  withResumed,
} from '../format/subscriptions.ts';
import { patchRegister, RETRYING } from '../registers/patch.ts';
import { readPositions } from './receivedOffsets.ts';

/** Keeps the Kafka subscriptions of a cluster that went back in time off, until their groups have the right offsets. */

export interface Resuming extends RestateContext {
  readonly config: { readonly stateDir: string };
}

/** Returns the registers that the new cluster must receive instead. */
export function pauseSubscriptions(
  registers: RegisterSet,
  subscriptions: readonly Subscription[],
): RegisterSet {
  const register = registers.get(SCHEMA);
  if (register === undefined || subscriptions.length === 0) return registers;
  return new Map([...registers, [SCHEMA, { ...register, bytes: withPaused(register.bytes, subscriptions) }]]);
}

/** Stores the positions of those subscriptions that are paused without one. Idempotent. */
export async function recordPositions(
  context: RestateContext,
  subscriptions: readonly Subscription[],
): Promise<void> {
  const listBare = (register: Uint8Array): Subscription[] =>
    (listSubscriptions(register) ?? []).flatMap((stored) =>
      lacksPosition(stored) ? (subscriptions.find(({ id }) => id === stored.subscription.id) ?? []) : [],
    );
  const register = await retry(context.clock, RETRYING, () => context.cluster.registers.get(SCHEMA));
  if (register === undefined || listBare(register.bytes).length === 0) return;
  await patchRegister(context, SCHEMA, (bytes, version) =>
    withSchemaVersion(withPaused(bytes, listBare(bytes)), version),
  );
}

/** Lists the paused subscriptions, and compares them with their topics. Changes neither the cluster nor Kafka. */
export async function inspectSubscriptions(context: Resuming): Promise<PausedSubscription[]> {
  const register = await retry(context.clock, RETRYING, () => context.cluster.registers.get(SCHEMA));
  const stored = register === undefined ? [] : listSubscriptions(register.bytes);
  if (stored === undefined)
    throw new PortError('unavailable', {
      subject: 'restate subscriptions',
      message: 'they are in an unknown encoding, so vlog-dr cannot determine which of them are paused',
      isTransient: false,
      hint: 'Upgrade vlog-dr to a release that supports this version of Restate.',
    });
  return await Promise.all(stored.filter(({ isPaused }) => isPaused).map((one) => inspect(context, one)));
}

async function inspect(context: Resuming, stored: StoredSubscription): Promise<PausedSubscription> {
  const { received: _, ...subscription } = stored.subscription;
  const paused = { ...subscription, ...(await judge(context, stored)), isResumed: false };
  if (paused.position !== 'rewound') return await withCommandConfig(context, paused, stored);
  return paused.topicState === 'replaced' ? await withRecreation(context, paused, stored) : paused;
}

/** The partitions of a restored cluster may still be changing their leaders. */
const ASKING_LEADERS = { forMs: 10_000, everyMs: 500 };

async function judge(context: RestateContext, stored: StoredSubscription): Promise<Verdict> {
  const { subscription, properties } = stored;
  const { useTopic } = await import('../client/kafka.ts');
  const { brokers, pausedAt } = subscription;
  const group = brokers === undefined ? undefined : { ...subscription, brokers };
  const existing =
    group &&
    (await attempt(() =>
      useTopic(group, properties, ({ partitions }) => partitions.map((one) => one.partition)),
    ));
  const positions = await attempt(() =>
    retry(context.clock, ASKING_LEADERS, () =>
      readPositions(context, stored, Array.isArray(existing) ? existing : []),
    ),
  );
  const verdict =
    group && Array.isArray(existing) && !isPortError(positions)
      ? await attempt(() => useTopic(group, properties, (topic) => judgePosition(topic, positions, pausedAt)))
      : undefined;
  if (verdict !== undefined && !isPortError(verdict)) return verdict;
  const failure = [existing, verdict].find((one) => isPortError(one));
  const asked = isPortError(positions)
    ? []
    : [...positions].flatMap(([partition, { wanted, safe = wanted }]) =>
        safe === undefined ? [] : { partition, offset: safe },
      );
  return {
    position: 'unchecked',
    offsets: lowestOffsets([...subscription.offsets, ...asked]),
    reason: listOf(
      group === undefined &&
        'The topic and the group were not checked, because only the nodes know the brokers.',
      failure && `The topic and the group were not checked: ${causeOf(failure)}`,
      isPortError(positions) && `The offsets may be incomplete: ${causeOf(positions)}`,
      'The offsets above fit only the original topic. Restate drops the events of any other up to those offsets.',
    ).join(' '),
  };
}

function locateCommandConfig({ config }: Resuming, id: string): string {
  return join(config.stateDir, 'kafka', `${id}.properties`);
}

/** The file has the subscription's credentials, so only this user can read it, and resuming deletes it. */
async function withCommandConfig(
  context: Resuming,
  paused: PausedSubscription,
  { properties }: StoredSubscription,
): Promise<PausedSubscription> {
  if ((properties['security.protocol']?.toLowerCase() ?? 'plaintext') === 'plaintext') return paused;
  const text = await (await import('../client/kafka.ts')).describeForTools(properties);
  const file = locateCommandConfig(context, paused.id);
  const write = async (content: string): Promise<string> => {
    await replaceFileAt(file, content, 'creator');
    return file;
  };
  return { ...paused, commandConfig: (text && (await ignoreDrError(() => write(text)))) || null };
}

/** The options that are known to hold no secret. */
const PRINTABLE = /^(group\.id|client\.id|auto\.offset\.reset|isolation\.level|[a-z.]+\.(ms|bytes))$/;

async function withRecreation(
  { cluster }: RestateContext,
  paused: PausedSubscription,
  { options }: StoredSubscription,
): Promise<PausedSubscription> {
  if (!Object.keys(options).every((name) => PRINTABLE.test(name))) return paused;
  const found = await ignorePortError(() => cluster.describeSubscription(paused.id));
  if (found === undefined) return paused;
  const recreate = {
    ...found,
    source: withoutPause(found.source),
    options: { ...options, ...FROM_EARLIEST },
  };
  return { ...paused, recreate };
}

/** Resumes the chosen subscriptions, and returns all of them. Idempotent. */
export async function resumeSubscriptions(
  context: Resuming,
  paused: readonly PausedSubscription[],
  isChosen: (subscription: PausedSubscription) => boolean,
): Promise<PausedSubscription[]> {
  const now = context.clock.now();
  const all = paused.map((one): PausedSubscription => {
    if (!isChosen(one)) return one;
    const { commandConfig: _file, recreate: _recreate, ...kept } = one;
    return { ...kept, ...(one.getsNewId && { newId: deriveId(one.id, now) }), isResumed: true };
  });
  const resumed = all.filter(({ isResumed }) => isResumed);
  if (resumed.length > 0)
    await patchRegister(context, SCHEMA, (bytes, version) =>
      withSchemaVersion(withResumed(bytes, resumed), version),
    );
  for (const { id } of resumed) await rm(locateCommandConfig(context, id), { force: true });
  return all;
}

/** An id is a ULID: 48 bits of time, and 80 that make it unique. */
function deriveId(former: string, now: number): string {
  const ulid = (BigInt(Math.floor(now)) << 80n) | BigInt(`0x${sha256(former).slice(0, 20)}`);
  return formatSubscriptionId(ulid >> 64n, BigInt.asUintN(64, ulid));
}

/** Resumes the subscriptions whose original topic and rewound group Kafka shows. The partitions must have leaders. */
export async function resumeRewound(context: Resuming): Promise<PausedSubscription[]> {
  const paused = await inspectSubscriptions(context);
  const isReady = ({ position, topicState }: PausedSubscription): boolean =>
    position === 'rewound' && topicState === undefined;
  return await resumeSubscriptions(context, paused, isReady);
}
