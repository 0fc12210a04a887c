import { decodeJson } from '../../../core/codec/chain.ts';
import { toJson } from '../../../core/codec/common.ts';
import { PortError, UnknownVersion } from '../../../core/errors.ts';
import { type SwitchoverMark, switchoverMarkSchema } from '../../../core/restate/standby/standby.ts';
import { retry } from '../../../system/retry.ts';
import type { RestateCluster } from '../cluster.ts';
import type { RestateContext } from '../context.ts';
import { RETRYING } from './state.ts';

/**
 * A switchover leaves a mark in the metadata stores of both clusters, because its journal is on one machine
 * only. The mark guides the operator, and lets a switchover finish without the sealed production.
 */

const MARK = 'vlog_dr_switchover';

export async function readMark({ registers }: RestateCluster): Promise<SwitchoverMark | undefined> {
  const value = await registers.get(MARK);
  const decoded = value && decodeJson(switchoverMarkSchema, new TextDecoder().decode(value.bytes));
  if (decoded?.ok === false && decoded.isUnknownVersion) throw new UnknownVersion(`read ${MARK}`);
  return decoded?.ok ? decoded.value : undefined;
}

/** A register cannot be deleted, so `undefined` overwrites a mark with an empty document. */
export function writeMark(
  { cluster: { registers }, clock }: RestateContext,
  mark: SwitchoverMark | undefined,
): Promise<void> {
  return retry(clock, RETRYING, async () => {
    const { version } = (await registers.get(MARK)) ?? {};
    if (mark === undefined && version === undefined) return;
    const value = { version: (version ?? 0) + 1, bytes: Buffer.from(toJson(mark ?? {})) };
    if ((await registers.compareAndSet(MARK, version, value)).outcome === 'installed') return;
    throw new PortError('conflict', {
      subject: `restate ${MARK}`,
      message: 'another process has changed it',
    });
  });
}
