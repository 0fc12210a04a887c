import { z } from 'zod';
import type { Frozen } from '../../codec/common.ts';
import { listed, listOf, names } from '../../text.ts';
import type { ReplicaStatus } from '../evidence.ts';
import { describeUnrelated } from '../rebuild/foreignDeployments.ts';
import { RULES, SCHEMA } from '../values.ts';
import { describeMissingJsonSchemas } from './services.ts';

/** Each partition keeps the highest version of these registers that it has seen, and ignores lower ones. */
export const SERVICE_KEYS = [SCHEMA, RULES] as const;
export type ServiceKey = (typeof SERVICE_KEYS)[number];

export const SERVICE_NOUNS = { [SCHEMA]: 'deployments', [RULES]: 'rules' } as const;

/** Returns 0 if no replica has applied the register. */
export function findAppliedVersion(replicas: readonly ReplicaStatus[], key: ServiceKey): number {
  return Math.max(0, ...replicas.map((one) => (key === SCHEMA ? one.schemaVersion : one.rulesVersion) ?? 0));
}

/** The services that only the deployments of a backup have, if nothing can show whether those are current. */
const onlyInBackup = z.array(z.string()).min(1).exactOptional();

/** The addresses of the partitions' deployments, if they may be those of another cluster. */
const unrelated = z.array(z.string()).min(1).exactOptional();

/** A register that the partitions ignore. `stored` is 0 if the metadata store lacks it. */
export const ignoredRegisterSchema = z.strictObject({
  key: z.enum(SERVICE_KEYS),
  stored: z.number().int().min(0),
  applied: z.number().int().min(1),
  /** Present if a rebuild still withholds the deployments of a backup. `applied` is at least their version. */
  isWithheld: z.literal(true).exactOptional(),
  /** Present in a plan that has found the partitions' copy replaced. */
  onlyInBackup,
  unrelated,
});
export type IgnoredRegister = Frozen<z.infer<typeof ignoredRegisterSchema>>;

const WITHHELD =
  'The deployments of the backup receive no calls until a rebuild has compared them with those of the partitions.';

/** The partitions overwrite their copy as soon as changes have raised the store's version above theirs. */
export function mayBeOverwritten({ stored, applied }: IgnoredRegister): boolean {
  return stored >= applied;
}

export function describeIgnored(register: IgnoredRegister): string {
  const { key, stored, applied, isWithheld } = register;
  if (isWithheld)
    return mayBeOverwritten(register)
      ? `${WITHHELD} Later registrations may have replaced the partitions’ copy, which would then be lost.`
      : WITHHELD;
  const noun = SERVICE_NOUNS[key];
  if (stored === applied)
    return (
      'Invocations are pinned to deployments that the metadata store lacks. ' +
      `The partitions may still use the version ${applied} from before a rebuild.`
    );
  const inStore = stored === 0 ? 'none' : `version ${stored}`;
  return (
    `The partitions use version ${applied} of the ${noun}, but the metadata store has ${inStore}. ` +
    `The partitions therefore ignore changes to the ${noun}, and a restore would lack those changes.`
  );
}

export const recoveredRegisterSchema = z.object({
  key: z.enum(SERVICE_KEYS),
  /**
   * `current`: no partition has a later version than the store. `recovered`: the store has received the
   * partitions' version. `merged`: both had changes of their own. `lost`: the partitions' version was not found,
   * and the operator gave it up, or later registrations have replaced it.
   */
  outcome: z.enum(['current', 'recovered', 'merged', 'lost', 'unchecked']),
  /** The highest version that a partition had applied. Absent if none had. */
  appliedVersion: z.number().int().min(1).exactOptional(),
  /** The source of the partitions' version, or the reason why there is none. */
  detail: z.string().exactOptional(),
  /** Present if the register was left unchanged because no source has the partitions' version. */
  isOnlyCopy: z.literal(true).exactOptional(),
  /** Present if the deployments of a backup still receive no calls. */
  isWithheld: z.literal(true).exactOptional(),
  onlyInBackup,
  unrelated,
  /** The deployments, subscriptions and Kafka clusters of the partitions' version that a merge left out. */
  leftOut: z.array(z.string()).exactOptional(),
  withoutJsonSchemas: z.array(z.string()).exactOptional(),
  /** The ids of the Kafka subscriptions that were written as paused. */
  pausedSubscriptions: z.array(z.string()).exactOptional(),
});
export type RecoveredRegister = Frozen<z.infer<typeof recoveredRegisterSchema>>;

export function isIncomplete({ outcome }: RecoveredRegister): boolean {
  return outcome === 'lost' || outcome === 'unchecked';
}

/** Whether the register was left unchanged because the operator has not accepted its loss. */
export function needsConsent({ outcome, isOnlyCopy, onlyInBackup, unrelated }: RecoveredRegister): boolean {
  return outcome === 'unchecked' && (isOnlyCopy ?? onlyInBackup ?? unrelated) !== undefined;
}

const MERGED = {
  [SCHEMA]:
    'The registered deployments stay in force, and the partitions accept changes again. ' +
    'The earlier deployments to which invocations are pinned were added.',
  [RULES]: 'The rules of the metadata store were added to those of the partitions.',
} as const;

const ENTER_AGAIN = {
  [SCHEMA]: 'Register the missing ones again: `restate deployments register URL`.',
  [RULES]: 'Set the missing ones again.',
} as const;

export function describeRecovered(register: RecoveredRegister): string[] {
  const { key, outcome, detail, isOnlyCopy, onlyInBackup, leftOut = [], withoutJsonSchemas } = register;
  const noun = SERVICE_NOUNS[key];
  return listOf(
    outcome === 'recovered' && `The ${noun} were recovered from ${detail}.`,
    outcome === 'merged' && MERGED[key],
    leftOut.length > 0 && `These earlier entries were left out: ${names(leftOut)}.`,
    outcome === 'lost' &&
      `NOT RECOVERED: the ${noun} that the partitions used, because ${detail}. ${ENTER_AGAIN[key]}`,
    onlyInBackup &&
      (outcome === 'lost'
        ? `New calls to ${listed(onlyInBackup)} go to the deployments of the backup, which may be outdated.`
        : `NOT RECOVERED: the ${noun} that the partitions used, because ${detail}.`),
    register.unrelated &&
      `NOT RECOVERED YET: the ${noun} that the partitions use. ${describeUnrelated(register.unrelated)}`,
    isOnlyCopy &&
      `NOT RECOVERED YET: the ${noun} that the partitions use, because ${detail}. ` +
        `Do not change the ${noun} until they are recovered, because changes can overwrite the partitions’ copy.`,
    outcome === 'unchecked' &&
      !needsConsent(register) &&
      `NOT CHECKED: whether the partitions have later ${noun} (${detail}). ` +
        `Run \`vlog-dr assess\` before you change the ${noun}.`,
    register.isWithheld && WITHHELD,
    ...describeMissingJsonSchemas(withoutJsonSchemas),
  );
}
