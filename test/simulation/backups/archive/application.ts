import type { LogId } from '../../../../src/core/ids.ts';
import { clientPorts } from '../../../../src/engines/native/cluster.ts';
import { VirtualLog } from '../../../../src/log/client/virtualLog.ts';
import type { History } from '../oracle.ts';
import type { KnownEntry } from '../record.ts';
import { append } from '../routine.ts';

/** The longest pause that a follower may ask for, plus the time of an append. */
const MAX_APPEND_MS = 2_000;

/**
 * Runs a workflow whose steps are entries in different logs. Each step is appended only after the previous one
 * was acknowledged, and is its effect. If `isUndisturbed` is set, only followers can delay an append.
 */
export async function runWorkflow(
  history: History,
  { isUndisturbed, logIds }: { readonly isUndisturbed: boolean; readonly logIds?: readonly LogId[] },
): Promise<void> {
  const { world, site, record } = history;
  const { rng, scheduler } = world;
  const process = world.process('workflow');
  const ports = clientPorts(site.open(process));
  // A less patient client would hide a pause that never ends, by reconfiguring the log.
  const patience = {
    appendTimeoutMs: 3_000,
    suspectMs: isUndisturbed ? 2_500 : 500,
    installTimeoutMs: 2_000,
  };
  const clients = new Map<LogId, VirtualLog>();
  let cause: KnownEntry | undefined;
  for (let step = rng.between(5, 12); step > 0; step -= 1) {
    await world.sleep(rng.pick([0, 0, 0, 30, 150]));
    const logId = rng.pick(logIds ?? (await site.metaStore.registers.list()));
    const client =
      clients.get(logId) ?? new VirtualLog({ ...ports, logId, patience, append: { retryUnknown: false } });
    clients.set(logId, client);
    const text = `${process.name}/${step}`;
    if (cause !== undefined) record.causes.set(text, cause);
    const began = scheduler.now;
    cause = (await world.attempt(append(history, { client, logId }, [text])))?.[0];
    const tookMs = scheduler.now - began;
    const isPrompt = cause !== undefined && tookMs <= MAX_APPEND_MS;
    world.require('a follower never stops appends', isPrompt || !isUndisturbed, `${text} took ${tookMs} ms`);
    if (cause === undefined) return;
  }
}
