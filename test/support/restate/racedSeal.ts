import type { RestateSandbox } from '../restate.ts';

/** Two records could be a call and the decision that runs it, which no leader writes in one batch. */
export const SURPLUS = 1n;

/**
 * Gives every log a new segment with payments, and leaves the log-servers as a seal does that overtakes an append:
 * the first record of the new segment is also stored beyond the end of the sealed one. Under load, about one seal
 * in ten does that by itself.
 */
export async function raceSeals(sandbox: RestateSandbox): Promise<void> {
  await sandbox.until(sandbox.startLoad(), 30);
  await sandbox.applied();
  await sandbox.reconfigureAll();
  await sandbox.until(sandbox.startLoad(), 30);
  await sandbox.applied();
  const { records } = sandbox.cluster;
  for (const segments of (await sandbox.chains()).logs.values()) {
    const [sealed, next] = segments.slice(-2);
    const addresses = sandbox.names.map((name) => sandbox.address(name));
    const range = { logletId: next.logletId, from: 1n, to: SURPLUS };
    const copies = await Promise.all(addresses.map((address) => records.read(address, range)));
    const first = copies.find((copy) => copy.records.length === Number(SURPLUS))?.records ?? [];
    // Restate may have just moved the sequencer to a segment that is still empty.
    if (first.length === 0) continue;
    const batch = {
      firstOffset: next.base - sealed.base + 1n,
      records: first.map(({ createdAtNs, keys, body }) => ({ createdAt: createdAtNs, keys, body })),
    };
    for (const address of addresses) await records.repair(address, sealed, batch);
  }
}
