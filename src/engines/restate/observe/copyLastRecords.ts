import { smallest } from '../../../core/compare.ts';
import { PortError } from '../../../core/errors.ts';
import { logletNamed } from '../../../core/restate/logs/loglets.ts';
import { joiningNodes } from '../../../core/restate/rebuild/rebuildPlan.ts';
import { CHAINS, listLoglets, toServerId } from '../../../core/restate/values.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import { loadSaved, type SavedSet } from '../registers/fill.ts';
import { MergingReader } from './mergingReader.ts';

const LOGS_AT_A_TIME = 8;
const RECORDS_AT_A_TIME = 256n;

/**
 * Copies the last records of each log that too few nodes have, so that every f-majority keeps them. It does what
 * Restate does with the records that its seal finds. Doing so again is harmless.
 */
export async function copyLastRecords(input: SavedSet): Promise<void> {
  const { plan, cluster } = input;
  const { chains } = await loadSaved(input);
  const spans = plan.logs.flatMap(({ earlierToCopy = [], toCopy }) => earlierToCopy.concat(toCopy ?? []));
  await TaskPool.each(spans, LOGS_AT_A_TIME, async ({ logletId: name, ...span }) => {
    const logletId = logletNamed(name);
    const loglet = chains && listLoglets(chains).find((one) => one.logletId === logletId);
    if (loglet === undefined) throw new Error(`the run's ${CHAINS} has no ${name}`);
    const addresses = joiningNodes(plan)
      .filter(({ id }) => loglet.nodeset.some((member) => toServerId(member) === id))
      .map(({ address }) => address);
    // A log-server accepts such copies only in a sealed loglet.
    await Promise.all(addresses.map((address) => cluster.records.seal(address, loglet, 1n)));
    const reader = new MergingReader(cluster.records);
    for (let { from } = span; from < span.to; ) {
      const to = smallest(span.to, from + RECORDS_AT_A_TIME) - 1n;
      const read = await reader.read(addresses, { logletId, from, to });
      for (const message of reader.failures.values())
        throw new PortError('unavailable', { subject: `read loglet ${name}`, message });
      const records = read
        .filter(({ offset }, index) => offset === from + BigInt(index))
        .map(({ createdAtNs, keys, body }) => ({ createdAt: createdAtNs, keys, body }));
      // No node has the next record. Only older disks leave such a gap, and the plan has named them.
      if (records.length === 0) return;
      const batch = { firstOffset: from, records };
      await Promise.all(addresses.map((address) => cluster.records.repair(address, loglet, batch)));
      from += BigInt(records.length);
    }
  });
}
