import { attempt, isPortError, PortError } from '../../core/errors.ts';
import type { Position, ServerId } from '../../core/ids.ts';
import type { Segment } from '../../core/native/chain.ts';
import { stripeAt } from '../../core/native/stripes.ts';
import { REFUSED } from '../askAll.ts';
import type { AppendOutcome, LogServer } from '../logServer.ts';
import { NativeLoglet, refusalOfEnded, sequencerServer } from './native.ts';

/**
 * A loglet whose positions go round-robin over several stripes, each with its own sequencer (protocol §12).
 * The stripes share one descriptor, so a store seals all its stripes at once, and only appends differ from a
 * native loglet.
 */
export class StripedLoglet extends NativeLoglet {
  /**
   * The positions are reserved first. That keeps a batch consecutive and in order, although it takes several
   * paths.
   */
  override async append(payloads: readonly Uint8Array[]): Promise<AppendOutcome> {
    const { segment } = this;
    const refusal = refusalOfEnded(segment);
    if (refusal) return { outcome: 'rejected', refusal };
    const first = sequencerServer(this.servers, segment.sequencer?.serverId, 'append');
    const reserved = await attempt(async () => first.reserve?.(segment.logletId, payloads.length));
    if (isPortError(reserved, 'denied')) throw reserved;
    // No payload has been sent yet, so the append certainly had no effect, whatever became of the
    // reservation.
    if (reserved === undefined || isPortError(reserved))
      throw new PortError('unavailable', {
        subject: 'append',
        message: `${first.serverId} did not assign positions`,
        cause: reserved,
      });
    if (!reserved.ok) return { outcome: 'rejected', refusal: reserved.refusal };
    return await appendParts(segment, (id) => this.servers.get(id), reserved.value.from, payloads);
  }
}

/**
 * Sends every stripe its part of a batch whose positions start at `from`. A stripe without a share gets an
 * empty part, because its acknowledgement shows that it has no gap below the batch. The first failure makes
 * the outcome unknown.
 */
export function appendParts(
  { logletId, start, sequencer }: Pick<Segment, 'logletId' | 'start' | 'sequencer'>,
  connect: (serverId: ServerId) => LogServer | undefined,
  from: Position,
  payloads: readonly Uint8Array[],
): Promise<AppendOutcome> {
  const stripes = sequencer?.stripes ?? [];
  const offset = stripeAt(from, start, stripes.length);
  const send = async (serverId: ServerId, stripe: number): Promise<string | undefined> => {
    const own = payloads.filter((_, index) => (offset + index) % stripes.length === stripe);
    const part = { stripe, from, count: payloads.length };
    const outcome = await attempt(async () => connect(serverId)?.append(logletId, own, part));
    if (outcome === undefined) return `${serverId} has no address`;
    if (isPortError(outcome)) return outcome.message;
    if (outcome.outcome === 'rejected') return `${serverId} ${REFUSED[outcome.refusal.code]}`;
    return outcome.outcome === 'unknown' ? outcome.reason : undefined;
  };
  return new Promise((resolve, reject) => {
    const sent = stripes.map(async ({ serverId }, stripe) => {
      const reason = await send(serverId, stripe);
      if (reason !== undefined) resolve({ outcome: 'unknown', from, reason: `stripe ${stripe}: ${reason}` });
    });
    Promise.all(sent).then(() => resolve({ outcome: 'acknowledged', from }), reject);
  });
}
