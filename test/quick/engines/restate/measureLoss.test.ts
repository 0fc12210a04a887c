import { expect, test } from 'vitest';
import { PortError } from '../../../../src/core/errors.ts';
import { equalRanges } from '../../../../src/core/restate/rebuild/provisioning.ts';
import { rebuildSet } from '../../../../src/core/restate/rebuild/rebuildSet.ts';
import type { Value } from '../../../../src/core/restate/values.ts';
import type { RecordAccess } from '../../../../src/engines/restate/cluster.ts';
import { encodeFlexbuffers } from '../../../../src/engines/restate/format/flexbuffers.ts';
import { measureLoss } from '../../../../src/engines/restate/observe/measureLoss.ts';
import { everywhere, evidence, found, segment } from '../../../support/restate/evidence.ts';

const truncation = (upTo: bigint): Value => ({ command: { TruncateOutbox: upTo } });
const message = (Sn: bigint): Value => ({
  command: {},
  header: { dest: { Processor: { dedup: { producer_id: { Partition: 0n }, sequence_number: { Sn } } } } },
});

/**
 * Log 0 is cut at LSN 6, and its record N says that N messages were sent. Record N of log 1 is message 10 × N
 * of partition 0.
 */
async function survey(holds: (address: string, logletId: bigint, offset: bigint) => boolean) {
  const stored = everywhere({ 0: ['open 10/10'], 1: ['open 10/10'] }, [1, 2]);
  const chains = new Map([0, 1].map((id) => [id, [segment(id, 0, 1n)]]));
  const { logs } = rebuildSet(evidence({ stored, sets: [found('store', 'the store', { chains })] }));
  // Each request returns one record, as if the log-server had reached its size limit.
  const read: RecordAccess['read'] = async (address, { logletId, from: offset }) => {
    const body = encodeFlexbuffers(logletId === 0n ? truncation(offset - 1n) : message(offset * 10n));
    return {
      next: offset + 1n,
      records: holds(address, logletId, offset)
        ? [
            {
              offset,
              createdAt: Number(offset),
              createdAtNs: offset * 1_000_000n,
              keys: new Uint8Array(),
              body,
            },
          ]
        : [],
    };
  };
  const { losses, failures } = await measureLoss({
    records: { read } as RecordAccess,
    stored,
    logs,
    partitions: equalRanges(2),
    ends: new Map([[0, 6n]]),
  });
  return { ...losses.get(0), failures };
}

test('merges the records that are scattered over the log-servers', async () => {
  const { fillers, application } = await survey(
    (address, _, offset) => (offset % 2n === 0n) === (address === 'http://n1/'),
  );
  expect(fillers).toBe(91n - 5n);
  expect(application).toMatchObject({ since: 5, until: 9, allRecordsRead: true });
});

test('falls back to an estimate when no survivor holds the newest record of a receiver', async () => {
  const { fillers } = await survey((_, logletId, offset) => logletId === 0n || offset < 9n);
  expect(fillers).toBe(81n - 5n + 1_000n);
});

test('reports records that cannot be read, and still gives an estimate', async () => {
  const { fillers, application, failures } = await survey((address) => {
    throw new PortError('notFound', { subject: address, message: 'unsupported protocol' });
  });
  expect(failures).toHaveLength(2);
  expect(application).toEqual({ invocations: [], allRecordsRead: false });
  expect(fillers).toBe(4n + 1_000n);
});
