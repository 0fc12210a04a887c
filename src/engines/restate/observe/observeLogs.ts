import { largest } from '../../../core/compare.ts';
import { attempt, isPortError } from '../../../core/errors.ts';
import type { ServerId } from '../../../core/ids.ts';
import { listAnswered, type NodeEvidence } from '../../../core/restate/evidence.ts';
import { nextToAsk } from '../../../core/restate/logs/loglets.ts';
import type { StoredLoglet } from '../../../core/restate/rebuild/setEvidence.ts';
import type { FoundSet } from '../../../core/restate/sets.ts';
import { listLogletIds } from '../../../core/restate/values.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import type { RestateCluster } from '../cluster.ts';

export function logServersIn(nodes: readonly NodeEvidence[]): string[] {
  return listAnswered(nodes).flatMap(({ address, ident }) =>
    ident.roles.includes('log-server') ? address : [],
  );
}

export function logletsIn(sets: readonly FoundSet[]): bigint[] {
  return sets.flatMap(({ chains }) => listLogletIds(chains));
}

export type LogletReader = Pick<RestateCluster, 'copies' | 'digest'>;

/** The limit for each log-server. Unlike the state of a loglet, a digest is read from disk. */
const DIGESTS_AT_A_TIME = 8;

/**
 * Reads every log-server's copy of every loglet that can be found, including loglets that no register names.
 * A server that stops answering midway counts as unreachable altogether, because a partial answer would look
 * like empty loglets.
 */
export async function observeLoglets(
  cluster: LogletReader,
  addresses: readonly string[],
  {
    known,
    isWhole,
    toList,
  }: { readonly known: readonly bigint[]; readonly isWhole: boolean; readonly toList?: ReadonlySet<bigint> },
): Promise<Map<string, readonly StoredLoglet[]>> {
  const stored = new Map<string, StoredLoglet[]>(addresses.map((address) => [address, []]));
  const asked = new Set<bigint>();
  for (;;) {
    const wanted = nextToAsk(asked, [...stored.values()].flat(), known);
    if (wanted.length === 0) break;
    for (const id of wanted) asked.add(id);
    await forEachServer(stored, async (address, copies) => {
      for (const copy of await cluster.copies(address, wanted)) copies.push(copy);
    });
  }
  await observeRecords(cluster, stored);
  if (isWhole) await observeHeld(cluster, stored, toList);
  return stored;
}

/**
 * Lists the records above the known global tail. Which of them exist determines where a seal can have ended
 * the loglet.
 */
async function observeRecords(cluster: LogletReader, stored: Map<string, StoredLoglet[]>): Promise<void> {
  const ranges = new Map<bigint, { readonly from: bigint; readonly to: bigint }>();
  for (const { logletId, knownGlobalTail, localTail } of [...stored.values()].flat()) {
    const { from, to } = ranges.get(logletId) ?? { from: 1n, to: 0n };
    ranges.set(logletId, { from: largest(from, knownGlobalTail), to: largest(to, localTail - 1n) });
  }
  await forEachServer(stored, async (address, copies) => {
    await TaskPool.each([...copies.entries()], DIGESTS_AT_A_TIME, async ([index, copy]) => {
      const range = ranges.get(copy.logletId);
      if (range === undefined || range.to < range.from) return;
      const records = (await cluster.digest(address, { logletId: copy.logletId, ...range }))
        .filter(({ state }) => state !== 'missing')
        .map(({ from, to }) => ({ from, to: to + 1n }));
      copies[index] = { ...copy, records };
    });
  });
}

/**
 * Lists all surviving records, because a hole anywhere stops a partition. A loglet that `toList` omits is
 * assumed to have no holes.
 */
async function observeHeld(
  cluster: LogletReader,
  stored: Map<string, StoredLoglet[]>,
  toList?: ReadonlySet<bigint>,
): Promise<void> {
  await forEachServer(stored, async (address, copies) => {
    for (const [index, copy] of copies.entries()) {
      if (copy.localTail <= 1n) continue;
      if (toList?.has(copy.logletId) === false) {
        copies[index] = { ...copy, held: [{ from: copy.trimPoint + 1n, to: copy.localTail }] };
        continue;
      }
      const request = { logletId: copy.logletId, from: 1n, to: copy.localTail - 1n };
      const ranges = (await cluster.digest(address, request)).filter(({ state }) => state === 'exists');
      copies[index] = { ...copy, held: ranges.map(({ from, to }) => ({ from, to: to + 1n })) };
    }
  });
}

async function forEachServer(
  stored: Map<string, StoredLoglet[]>,
  ask: (address: string, copies: StoredLoglet[]) => Promise<void>,
): Promise<void> {
  await Promise.all(
    [...stored].map(async ([address, copies]) => {
      if (isPortError(await attempt(() => ask(address, copies)))) stored.delete(address);
    }),
  );
}

/**
 * Returns the nodes whose log-server answers for these loglets. A node may answer while its log-server does
 * not.
 */
export async function findResponders(
  cluster: RestateCluster,
  nodes: readonly { readonly id: ServerId; readonly address: string }[],
  loglets: readonly bigint[],
): Promise<ServerId[]> {
  const answers = await Promise.all(
    nodes.map(({ address }) => attempt(() => cluster.copies(address, loglets))),
  );
  return nodes.filter((_, index) => !isPortError(answers[index])).map(({ id }) => id);
}
