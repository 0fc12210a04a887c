import { describe, expect, test } from 'vitest';
import type { ReplicaStatus } from '../../../../src/core/restate/evidence.ts';
import { HOLD_REASON, hold } from '../../../../src/core/restate/nodes/inspection.ts';
import type { ObservedNode } from '../../../../src/core/restate/nodes/nodeTable.ts';
import { registersForInspection, withoutLost } from '../../../../src/core/restate/rebuild/giveUp.ts';
import { equalRanges } from '../../../../src/core/restate/rebuild/provisioning.ts';
import { rebuildSet } from '../../../../src/core/restate/rebuild/rebuildSet.ts';
import type { RebuiltRegister, SetEvidence } from '../../../../src/core/restate/rebuild/setEvidence.ts';
import { CHAINS, NODES, type Segment } from '../../../../src/core/restate/values.ts';
import { commandsIn } from '../../../support/printed.ts';
import {
  copy,
  everywhere,
  evidence,
  found,
  live,
  node,
  segment,
  waiting,
} from '../../../support/restate/evidence.ts';
import { boundsIn, CACHED, judged } from './rebuilt.ts';

const OPEN = [segment(0, 0, 1n)];
const application = { invocations: [], allRecordsRead: true };
const replica = (appliedLsn: bigint, id = 1, replay = 'active'): ReplicaStatus => ({
  partitionId: 0,
  node: { id, generation: 1 },
  leads: false,
  replay,
  appliedLsn,
});

function storeWith(chain: readonly Segment[], version = '1.8.1', ids = [1, 2, 3]) {
  const set = found('store', 'the store', {
    chains: new Map([
      [0, chain],
      [1, [segment(1, 0, 1n)]],
    ]),
  });
  const nodes = set.nodes && { ...set.nodes, nodes: ids.map((id) => ({ ...node(id), version })) };
  return { ...set, ...(nodes && { nodes }), table: { version: 1, partitions: equalRanges(2) } };
}

/** Only n1 survives. It holds records 1 to 4 and 8 to 19 of log 0. */
function recover(given: Partial<SetEvidence> = {}) {
  const held = [
    { from: 1n, to: 5n },
    { from: 8n, to: 20n },
  ];
  const all = evidence({
    observed: [live(1, CACHED)],
    sets: [storeWith(OPEN)],
    stored: new Map([['http://n1/', [{ ...copy(0, 0, 'open 20/20'), held }]]]),
    replicas: [],
    losses: new Map([[0, { application, fillers: 30n }]]),
    stated: { lost: [] },
    ...given,
  });
  const whole = rebuildSet(all);
  const planned = judged(withoutLost(whole, all));
  return { planned, inspection: registersForInspection(whole, planned, all) };
}

const contentOf = (registers: readonly RebuiltRegister[], key: string) =>
  registers.find((one) => one.key === key)?.content;

describe('fillers', () => {
  test('get a loglet of their own between the cut and the new records, with one probe for each partition', () => {
    const { planned } = recover();
    expect(boundsIn(planned)).toEqual(['0@1..5', '1@5..37', '2@37..']);
    expect(planned.logs[0]).toMatchObject({
      lost: [{ from: 5n }],
      fillers: { logletId: 1n, count: 30n },
      application,
    });
    expect(planned.logs[0]?.segments[1]?.segment).toMatchObject({ sequencer: { id: 2 }, nodeset: [1] });
  });

  test('are not written for an unknown version of Restate, and the operator has to accept the consequence', () => {
    const { planned } = recover({ sets: [storeWith(OPEN, '2.0.0')] });
    expect(boundsIn(planned)).toEqual(['0@1..5', '1@5..']);
    expect(planned.unknowns).toContainEqual(
      expect.objectContaining({ guessed: true, consequence: expect.stringContaining('may drop') }),
    );
  });
});

describe('an inspection', () => {
  test('is needed unless a survivor has caught up with the log', () => {
    expect(recover().planned.inspection?.partitions).toContain(0);
    expect(recover({ replicas: [replica(3n, 1, 'catching_up')] }).planned.inspection?.partitions).toContain(
      0,
    );
    expect(recover({ replicas: [replica(19n)] }).planned.inspection?.partitions).not.toContain(0);
  });

  test('elects no leader, and gives up no node and no record', () => {
    const { inspection } = recover();
    expect(contentOf(inspection, CHAINS)?.kind).toBe('copy');
    expect(contentOf(inspection, 'pp_epoch_0')).toMatchObject({
      epoch: { replicaSet: [1], freeze: HOLD_REASON },
    });
    expect(contentOf(inspection, NODES)?.kind).toBe('copy');
  });

  test('moves the end of the log beyond a partition state that it finds past the hole', () => {
    const { planned } = recover({
      sets: [storeWith(hold(OPEN))],
      replicas: [replica(12n, 1, 'catching_up')],
    });
    expect(boundsIn(planned)).toEqual(['0@1..20', '1@20..52', '2@52..']);
  });

  test('that was interrupted is undone by an ordinary rebuild when the nodes come back', () => {
    const store = storeWith(hold(OPEN));
    const sets = [{ ...store, epochs: store.epochs.map((epoch) => ({ ...epoch, freeze: HOLD_REASON })) }];
    const observed = [1, 2, 3].map((id) => live(id, CACHED));
    const { registers } = rebuildSet(evidence({ sets, observed, stored: everywhere({ 0: ['open 20/20'] }) }));
    const chains = contentOf(registers, CHAINS);
    expect(chains?.kind === 'chains' && chains.made.has(0) && chains.chains.logs.get(0)).toEqual(OPEN);
    const epoch = contentOf(registers, 'pp_epoch_0');
    expect(epoch?.kind === 'epoch' && [epoch.epoch.freeze, epoch.liftedFreeze]).toEqual([
      undefined,
      undefined,
    ]);
  });
});

test('does not assign the partition to a survivor that has not applied the log past the hole', () => {
  const { planned } = recover({
    observed: [live(1, CACHED), live(4, CACHED)],
    sets: [storeWith(OPEN, '1.8.1', [1, 2, 3, 4])],
    replicas: [replica(4n), replica(12n, 4)],
  });
  expect(contentOf(planned.registers, 'pp_epoch_0')).toMatchObject({ epoch: { replicaSet: [4] } });
});

test('the plan warns about a snapshot that contains discarded work', () => {
  expect(recover({ replicas: [{ ...replica(19n), archivedLsn: 25n }] }).planned.says).toContain(
    'snapshots aside',
  );
  expect(recover({ replicas: [{ ...replica(19n), archivedLsn: 19n }] }).planned.says).not.toContain(
    'snapshots aside',
  );
});

describe('if no node reports the progress of its partitions', () => {
  function adviceWith(look: ObservedNode): string {
    const all = evidence({ observed: [look], sets: [storeWith(OPEN)], stated: { lost: [] } });
    const { problems } = withoutLost(rebuildSet(all), all);
    return problems.map(({ message }) => message).join('\n');
  }

  // `--without-silent` alone gives `lost: []`, so leaving out only `--lost` would repeat the refused command.
  test('proposes a rebuild that gives up no node when the survivors wait for the store', () => {
    expect(commandsIn(adviceWith(waiting(1)))).toEqual(['vlog-dr rebuild-metastore']);
  });

  test('asks for an admin node, and proposes no rebuild, when a survivor has joined', () => {
    const advice = adviceWith(live(1, CACHED));
    expect(advice).toContain('`admin` role');
    expect(commandsIn(advice)).toEqual([]);
  });
});
