import { ascending } from '../../core/compare.ts';
import { DrError, isPortError, refusal } from '../../core/errors.ts';
import {
  describeObstacles,
  type MemberHost,
  type MemberStatus,
  type MetaStoreAdmin,
  type RegisterStoreAdmin,
  type SurvivorContents,
  type SurvivorCopy,
  type SurvivorSet,
  type SurvivorSource,
} from './admin.ts';

/** A survivor that was found, with its contents or the reason why it cannot be read. */
export interface FoundSurvivor<Contents = SurvivorContents> extends SurvivorSource {
  readonly contents?: Contents;
  readonly problem?: string;
}

type Reading<Contents> = Pick<MetaStoreAdmin<unknown, Contents>, 'read' | 'findUnnamed' | 'inspectHosts'>;

/** Inspects the hosts that a recovery may have to change, and reads the survivors. */
export async function inspectRemains<Contents extends SurvivorCopy>(
  admin: Reading<Contents>,
  status: Pick<EtcdRemains, 'members' | 'serving'>,
  given: readonly SurvivorSource[],
): Promise<{ hosts: readonly MemberHost[]; survivors: FoundSurvivor<Contents>[] }> {
  const isWhole = status.serving.length === status.members.length;
  const [hosts, survivors] = await Promise.all([
    isWhole ? [] : admin.inspectHosts(),
    readSurvivors(admin, status, given),
  ]);
  const hasData = status.serving.length > 0 || survivors.some(({ contents }) => contents?.sound);
  const obstacles = hosts.flatMap((host) => {
    if (host.state === 'blocked') return [host];
    const problem = survivors.find(({ name }) => host.hasData && name === host.name)?.problem;
    return problem === undefined ? [] : [{ ...host, obstacle: problem }];
  });
  if (hasData || obstacles.length === 0) return { hosts, survivors };
  // A wrong key or a broken connection must fail the command, not lead to a recovery from nothing.
  throw refusal('E_NODE_CONTROL', {
    message: `No surviving data could be read, but some may be on ${describeObstacles(obstacles)}.`,
    hint:
      'Fix the cause and repeat the command, or pass a copy of the data with --data-dir. ' +
      'To start without data that is damaged, rename it on its host.',
  });
}

/**
 * Reads the members that answer but do not serve, the sources that the operator named, and the data that
 * the admin finds by itself. Only copies are opened.
 */
async function readSurvivors<Contents>(
  admin: Reading<Contents>,
  { members, serving }: Pick<EtcdRemains, 'members' | 'serving'>,
  given: readonly SurvivorSource[],
): Promise<FoundSurvivor<Contents>[]> {
  const left = members.filter((one) => one.state !== 'silent' && !serving.includes(one));
  const answering = left.map(({ name }): SurvivorSource => ({ origin: 'member', name }));
  const silent = members.filter(({ state }) => state === 'silent');
  const survivors: FoundSurvivor<Contents>[] = [];
  // Read them one at a time, because each read runs an engine on a copy.
  for (const source of [...answering, ...given]) survivors.push(await readSurvivor(admin, source, false));
  const unnamed = serving.length > 0 ? [] : await admin.findUnnamed(silent);
  for (const source of unnamed.filter(({ name }) => !given.some((one) => one.name === name)))
    survivors.push(await readSurvivor(admin, source, true));
  return survivors;
}

/**
 * `unnamed` means that the source was found by the admin, not named by the operator. An unreachable member
 * may hold its lock while it waits for a majority; that is reported as a problem, not thrown.
 */
async function readSurvivor<Contents>(
  admin: Reading<Contents>,
  source: SurvivorSource,
  unnamed: boolean,
): Promise<FoundSurvivor<Contents>> {
  try {
    return { ...source, contents: await admin.read(source) };
  } catch (error) {
    // A wrong password must fail the command, not lead to a recovery from nothing.
    const isOurFault = isPortError(error, 'denied');
    const isItsFault =
      isPortError(error) ||
      (error instanceof DrError &&
        (error.code === 'E_BAD_SNAPSHOT' || (unnamed && error.code === 'E_STORE_LOCKED')));
    if (isOurFault || !isItsFault) throw error;
    const hint = error instanceof DrError ? ` ${error.hint}` : '';
    return { ...source, problem: `${error.message}${hint}` };
  }
}

export type FoundSet = FoundSurvivor<SurvivorSet>;

/** Everything that survives of an etcd cluster that holds Restate's registers. */
export interface EtcdRemains {
  readonly members: readonly MemberStatus[];
  /** The members, all of one cluster, that serve a linearizable read. Empty if the majority is lost. */
  readonly serving: readonly MemberStatus[];
  readonly hosts: readonly MemberHost[];
  readonly survivors: readonly FoundSet[];
  readonly chosen: FoundSet | undefined;
}

/** Read-only: originals are copied, and only copies are opened. */
export async function observeEtcd(
  admin: RegisterStoreAdmin,
  given: readonly SurvivorSource[],
): Promise<EtcdRemains> {
  const members = await admin.observe();
  const serving = members.filter(({ state }) => state === 'serves');
  assertOneCluster(serving);
  const { hosts, survivors } = await inspectRemains(admin, { members, serving }, given);
  return {
    members,
    serving,
    hosts,
    survivors,
    chosen: serving.length > 0 ? undefined : chooseSet(survivors),
  };
}

/** If an old majority has come back, the nodes would alternate between two stores. */
function assertOneCluster(serving: readonly MemberStatus[]): void {
  const ids = [...new Set(serving.map(({ clusterId }) => clusterId))];
  if (ids.length <= 1) return;
  const who = serving.map(
    ({ name, clientUrl, clusterId }) => `${name} (${clientUrl}) of cluster ${clusterId}`,
  );
  throw refusal('E_CONTRADICTION', {
    message: `The etcd addresses that the nodes use lead to several etcd clusters: ${who.join(', ')}.`,
    hint: 'An old cluster has come back. Stop its members, and plan again.',
  });
}

/**
 * Chooses the survivor from which a new cluster is built: the one with the newest registers, then the one
 * with the highest revision. Whatever it lacks comes from the other survivors, the nodes and the log-servers,
 * so only the keys of other etcd users depend on this choice.
 */
function chooseSet(survivors: readonly FoundSet[]): FoundSet | undefined {
  const usable = survivors.filter(({ contents }) => contents?.sound === true);
  return [...usable].sort(
    (a, b) => newer(b, a) - newer(a, b) || compareRevisions(b, a) || (a.name < b.name ? -1 : 1),
  )[0];
}

function newer(one: FoundSet, other: FoundSet): number {
  const others = other.contents?.registers;
  return [...(one.contents?.registers ?? [])].filter(
    ([key, { version }]) => version > (others?.get(key)?.version ?? 0),
  ).length;
}

export function compareRevisions(a: FoundSurvivor<SurvivorCopy>, b: FoundSurvivor<SurvivorCopy>): number {
  return ascending(BigInt(a.contents?.revision ?? '0'), BigInt(b.contents?.revision ?? '0'));
}
