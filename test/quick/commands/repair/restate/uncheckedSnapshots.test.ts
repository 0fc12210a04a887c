import { expect, test, vi } from 'vitest';
import { planCopies } from '../../../../../src/commands/repair/restate/plan.ts';
import { PortError } from '../../../../../src/core/errors.ts';
import { PARTITIONS } from '../../../../../src/core/restate/values.ts';
import { encodePartitionTable } from '../../../../../src/engines/restate/format/encode.ts';
import { examineCopies } from '../../../../../src/engines/restate/observe/copies.ts';
import { MemoryRepository } from '../../../../support/memory/repository.ts';
import { REPLICATION } from '../../../../support/restate/evidence.ts';
import { hurriedClock } from '../../../../support/restate/faultyBroker.ts';
import { exists, registersOfThree, standingCluster } from '../../../../support/restate/standingCluster.ts';

test('repair does not say that no action is needed if it cannot read the partition snapshots', async () => {
  const held = { 1: [exists(1n, 9n)], 2: [exists(1n, 9n)], 3: [exists(1n, 9n)] };
  const table = { version: 7, replication: REPLICATION, partitions: [{ id: 0, logId: 0, from: 0n, to: 9n }] };
  const registers = new Map(registersOfThree());
  registers.set(PARTITIONS, { version: 7, bytes: encodePartitionTable(table) });
  const standing = standingCluster({ held, tail: 10n, registers });
  const copies = async (address: string, ids: readonly bigint[]) =>
    (await standing.copies(address, ids)).map((copy) => ({ ...copy, trimPoint: 5n }));
  const partitionSnapshots = new MemoryRepository();
  const outage = new PortError('denied', { subject: 'get', message: 'the key has expired' });
  vi.spyOn(partitionSnapshots, 'get').mockRejectedValue(outage);
  const state = await examineCopies({
    name: 'lab',
    cluster: { ...standing, copies },
    clock: hurriedClock(),
    processControl: { controlledBy: 'operator', locations: [] },
    partitionSnapshots,
  });
  expect(planCopies(state, { replace: [] })).toMatchObject({
    decision: 'nothing to do',
    problems: [expect.stringContaining('the key has expired')],
  });
});
