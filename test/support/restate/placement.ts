import { eventually, type RestateSandbox } from '../restate.ts';
import { restatectl } from './restatectl.ts';

/** Moves a partition to these nodes, and freezes its placement. */
export async function place(sandbox: RestateSandbox, partition: number, names: string[]) {
  const ids = await sandbox.idsByName();
  const wanted = names.map((name) => ids.get(name)).sort();
  const set = [
    'partitions',
    'placement',
    'set',
    String(partition),
    '--replicas',
    wanted.join(),
    '--freeze',
    'test',
  ];
  // The cluster controller refuses to set a placement until its scheduler has started.
  await eventually(`a placement for partition ${partition}`, () =>
    restatectl(sandbox.address('n2'), ...set).then(
      () => true,
      () => false,
    ),
  );
  await eventually(`partition ${partition} on ${names}`, async () => {
    const own = ((await sandbox.cluster.replicas()) ?? []).filter(
      ({ partitionId }) => partitionId === partition,
    );
    const isReady = own.every(({ replay }) => replay === 'active') && own.some(({ leads }) => leads);
    return (
      isReady &&
      own
        .map(({ node }) => node.id)
        .sort()
        .join() === wanted.join()
    );
  });
}
