import { type Decoded, decodeJson } from '../../../core/codec/chain.ts';
import { toJson } from '../../../core/codec/common.ts';
import { PortError, refusal, UnknownVersion } from '../../../core/errors.ts';
import { type RegisterSet, sameRegister } from '../../../core/registerSet.ts';
import {
  hasReached,
  type Phase,
  type StandbyState,
  standbyStateSchema,
} from '../../../core/restate/standby/standby.ts';
import { RULES, SCHEMA } from '../../../core/restate/values.ts';
import { retry } from '../../../system/retry.ts';
import type { RestateCluster } from '../cluster.ts';
import type { RestateContext } from '../context.ts';
import { requireDecoded } from '../format/decode.ts';
import { withJsonSchemas } from '../format/jsonSchemas.ts';
import { raise } from '../restore/registers.ts';

/** The registers that vlog-dr adds to a standby's metadata store. Restate never reads them. */

export type StoredState = StandbyState & { readonly version: number };

const STATE = 'vlog_dr_standby';
export const RETRYING = { forMs: 60_000, everyMs: 100 };

export async function readState({ registers }: RestateCluster): Promise<StoredState | undefined> {
  const value = await registers.get(STATE);
  if (value === undefined) return undefined;
  const decoded = decodeJson(standbyStateSchema, new TextDecoder().decode(value.bytes));
  if (decoded.ok) return { ...decoded.value, version: value.version };
  throw new UnknownVersion(`read ${STATE}`, new Error(decoded.problem));
}

export async function requireState(cluster: RestateCluster): Promise<StoredState> {
  const state = await readState(cluster);
  if (state !== undefined) return state;
  throw refusal('E_STANDBY', {
    message: 'The configured nodes are not a standby.',
    hint: 'Pass the configuration of the standby with --config. `vlog-dr standby follow` seeds empty nodes.',
  });
}

/**
 * Replaces the state that has this version, or creates it for version 0. Throws `conflict` if another process
 * has changed it, which is how a promotion stops every follower.
 */
export async function writeState(
  { registers }: RestateCluster,
  { version, ...state }: StoredState,
): Promise<StoredState> {
  const value = { version: version + 1, bytes: Buffer.from(toJson(state)) };
  const { outcome } = await registers.compareAndSet(STATE, version || undefined, value);
  if (outcome === 'installed') return { ...state, version: value.version };
  throw new PortError('conflict', {
    subject: `restate ${STATE}`,
    message: 'another process is feeding or promoting the standby',
    isTransient: true,
  });
}

/** Does nothing if the standby has already reached the phase. */
export function enterPhase({ cluster, clock }: RestateContext, phase: Phase): Promise<StoredState> {
  return retry(clock, RETRYING, async () => {
    const state = await requireState(cluster);
    return hasReached(state, phase) ? state : await writeState(cluster, { ...state, phase });
  });
}

/**
 * Saves production's deployments and rules under other names, so that the nodes do not act on them. The later
 * version wins, and keeps the JSON schemas of both.
 */
export async function saveServices(context: RestateContext, services: RegisterSet): Promise<void> {
  const { registers } = context.cluster;
  const rules = services.get(RULES);
  if (rules !== undefined) await raise(context, `${STATE}_${RULES}`, rules);
  const schema = services.get(SCHEMA);
  if (schema === undefined) return;
  const key = `${STATE}_${SCHEMA}`;
  await retry(context.clock, RETRYING, async () => {
    const saved = await registers.get(key);
    if (saved !== undefined && saved.version > schema.version) return;
    const value = withJsonSchemas(schema, [saved]);
    if (sameRegister(saved, value)) return;
    if ((await registers.compareAndSet(key, saved?.version, value)).outcome === 'installed') return;
    throw new PortError('conflict', {
      subject: `restate ${key}`,
      message: 'another process keeps changing it',
    });
  });
}

/** With an empty prefix, this reads the registers that are in force instead of the saved ones. */
export async function loadServices(
  { registers }: RestateCluster,
  prefix = `${STATE}_`,
): Promise<RegisterSet> {
  const entries = [SCHEMA, RULES].map(async (key) => {
    const value = await registers.get(`${prefix}${key}`);
    return value === undefined ? [] : [[key, value] as const];
  });
  return new Map((await Promise.all(entries)).flat());
}

/** Reads and decodes one of Restate's own registers. Throws `PortError`. */
export async function readRegister<T>(
  { registers }: RestateCluster,
  key: string,
  decode: (bytes: Uint8Array) => Decoded<T>,
): Promise<T> {
  return requireDecoded(key, decode((await registers.get(key))?.bytes ?? new Uint8Array()));
}
