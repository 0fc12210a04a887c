import { ascending } from '../../core/compare.ts';
import { DrError, isPortError, refusal } from '../../core/errors.ts';
import type {
  MemberStatus,
  MetaStoreAdmin,
  RegisterStoreAdmin,
  SurvivorContents,
  SurvivorCopy,
  SurvivorSet,
  SurvivorSource,
} from './admin.ts';

/** A survivor that was found, with its contents or the reason why it cannot be read. */
export interface FoundSurvivor<Contents = SurvivorContents> extends SurvivorSource {
  readonly contents?: Contents;
  readonly problem?: string;
}

type Reading<Contents> = Pick<MetaStoreAdmin<unknown, Contents>, 'read' | 'leftHere'>;

/**
 * Reads the members that answer but do not serve, the sources that the operator named, and the data found on
 * this machine. Only copies are opened.
 */
export async function readSurvivors<Contents>(
  admin: Reading<Contents>,
  { members, serving }: Pick<EtcdRemains, 'members' | 'serving'>,
  given: readonly SurvivorSource[],
): Promise<FoundSurvivor<Contents>[]> {
  const left = members.filter((one) => one.state !== 'silent' && !serving.includes(one));
  const answering = left.map(({ name }): SurvivorSource => ({ origin: 'member', name }));
  const silent = members.filter(({ state }) => state === 'silent');
  const here = serving.length > 0 ? [] : await admin.leftHere(silent);
  const unnamed = here.filter(({ name }) => !given.some((one) => one.name === name));
  const survivors: FoundSurvivor<Contents>[] = [];
  // Read them one at a time, because each read runs an engine on a copy.
  for (const place of [...answering, ...given, ...unnamed])
    survivors.push(await readSurvivor(admin, place, unnamed.includes(place)));
  return survivors;
}

/**
 * `unnamed` means that the source was found on this machine, not named by the operator. An unreachable member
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
  const survivors = await readSurvivors(admin, { members, serving }, given);
  return { members, serving, survivors, chosen: serving.length > 0 ? undefined : chooseSet(survivors) };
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
