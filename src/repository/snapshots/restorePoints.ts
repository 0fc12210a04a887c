import { DrError } from '../../core/errors.ts';
import { listed, type Repository, readObject } from '../Repository.ts';
import { createObject } from './documents.ts';
import { encodeDocument, withDigest } from './format.ts';
import { decodeRestorePoint, type RestorePoint } from './restorePoint.ts';

/** What the name of a restore point tells without reading it. */
export interface PointRef {
  readonly key: string;
  /** As `clusterKey` tells it. */
  readonly cluster: string;
  readonly id: string;
  readonly name?: string;
  readonly at: number;
}

export type PointItem =
  | { readonly ref: PointRef; readonly point: RestorePoint }
  | { readonly ref: PointRef; readonly problem: string };

/** A point without the digest that the repository gives it. */
export type NewPoint<P extends RestorePoint = RestorePoint> = P extends RestorePoint
  ? Omit<P, 'digest'>
  : never;

const TIME_DIGITS = 16;
const PREFIX = 'restore-points/';
const NAMED = /^restore-points\/([0-9a-f-]+)\/(\d{16})-([0-9A-Z]{26})(?:-([A-Za-z][A-Za-z0-9._-]*))?\.json$/;

/** What tells the clusters of a repository apart: the id of a native one, the fingerprint that Restate gives. */
type PointCluster = RestorePoint['cluster'];

export function clusterKey(cluster: PointCluster): string {
  return 'id' in cluster ? cluster.id : cluster.fingerprint;
}

/**
 * The restore points of a repository. They have a place of their own, not one beside the data of their cluster: whoever has lost
 * everything but the repository finds them with one short listing. Immutable objects, created only where nothing is; each is
 * read back before it counts as written. Calls may throw `PortError`.
 */
export class RestorePoints {
  readonly repository: Repository;

  constructor(repository: Repository) {
    this.repository = repository;
  }

  /**
   * Durable when it resolves. The caller has made everything that the point names durable before. Its time is later than that of all
   * others of its cluster: by a clock that was ahead once, an older one would stay the latest.
   */
  async write<P extends NewPoint>(made: P): Promise<P> {
    const newest = (await this.list(clusterKey(made.cluster))).at(-1);
    const point = { ...made, at: Math.max(made.at, (newest?.at ?? 0) + 1) };
    const document = withDigest(point);
    const name = point.name === undefined ? '' : `-${point.name}`;
    const key = `${PREFIX}${clusterKey(point.cluster)}/${String(point.at).padStart(TIME_DIGITS, '0')}-${point.id}${name}.json`;
    await createObject(this.repository, key, encodeDocument(document));
    const ref = parseRef(key);
    if (ref === undefined) throw new Error(`${key} is no name of a restore point`);
    const written = await this.read(ref);
    if ('point' in written && written.point.digest === document.digest) return point;
    throw bad(this.repository, ref, 'problem' in written ? written.problem : 'It is another one.');
  }

  /** Oldest first; of one cluster (by `clusterKey`), or of all. */
  async list(cluster?: string): Promise<PointRef[]> {
    const prefix = cluster === undefined ? PREFIX : `${PREFIX}${cluster}/`;
    return (await listed(this.repository, prefix, parseRef)).sort((a, b) => a.at - b.at);
  }

  async read(ref: PointRef): Promise<PointItem> {
    const found = await readObject(this.repository, ref.key, decodeRestorePoint);
    if (found === undefined) return { ref, problem: 'It is not there any more.' };
    if (!found.ok) return { ref, problem: found.problem };
    const { id, at, cluster } = found.value;
    if (id !== ref.id || at !== ref.at || clusterKey(cluster) !== ref.cluster)
      return { ref, problem: 'It is another point than its name says.' };
    return { ref, point: found.value };
  }

  /** As `pickPoint`. Throws where there is none, a damaged one, or one of another cluster that could be meant as well. */
  async find(wanted: string, cluster?: string): Promise<RestorePoint> {
    const refs = await this.list(cluster);
    const ref = pickPoint(refs, wanted);
    if (ref === undefined) throw unknownPoint(this.repository, wanted);
    const others = refs.filter((one) => one.cluster !== ref.cluster);
    if (!ref.id.startsWith(wanted.toUpperCase()) && pickPoint(others, wanted) !== undefined)
      throw new DrError('E_USAGE', {
        message: `Several clusters have restore points in ${this.repository.url}, and ${wanted} could be of any. Nothing was changed.`,
        hint: 'Name the point by its id: `vlog-dr restore-point list` shows whose it is.',
      });
    const item = await this.read(ref);
    if ('point' in item) return item.point;
    throw bad(this.repository, ref, item.problem);
  }

  /** Idempotent. What it names stays: other points may need it. */
  async remove(ref: PointRef): Promise<void> {
    await this.repository.delete(ref.key);
  }
}

/** By id, by the beginning of an id, or by name: the newest of that name. `latest`: the newest of all. `refs`: oldest first. */
export function pickPoint(refs: readonly PointRef[], wanted: string): PointRef | undefined {
  if (wanted === 'latest') return refs.at(-1);
  return (
    refs.findLast(({ name }) => name === wanted) ??
    (wanted.length < 4 ? undefined : refs.findLast(({ id }) => id.startsWith(wanted.toUpperCase())))
  );
}

/** `undefined` for a key of something else. */
export function parseRef(key: string): PointRef | undefined {
  const [, cluster, at, id, name] = NAMED.exec(key) ?? [];
  if (cluster === undefined || at === undefined || id === undefined) return undefined;
  return { key, cluster, id, at: Number(at), ...(name !== undefined && { name }) };
}

export function unknownPoint({ url }: Repository, wanted: string): DrError {
  return new DrError('E_UNKNOWN_POINT', {
    message: `${url} has no restore point ${wanted}. Nothing was changed.`,
    hint: '`vlog-dr restore-point list` shows what is there.',
  });
}

function bad({ url }: Repository, { key, id }: PointRef, problem: string): DrError {
  return new DrError('E_BAD_SNAPSHOT', {
    message: `Restore point ${id} in ${url} cannot be used. ${problem} Nothing was changed.`,
    hint: '`vlog-dr restore-point list` shows the others.',
    context: { key },
  });
}
