import { type DrError, refusal } from '../core/errors.ts';
import { isTimeWord, parseMoment } from '../core/moment.ts';
import { momentText } from '../core/text.ts';
import { createObject } from './documents.ts';
import { encodeDocument, padded, withDigest } from './native/snapshots/format.ts';
import { listed, type Repository, readObject } from './repository.ts';
import { Bases } from './restate/bases/bases.ts';
import {
  decodeRestorePoint,
  type NativePoint,
  type RestatePoint,
  type RestorePoint,
} from './restorePoint.ts';

/** The facts about a restore point that its key reveals without a read. */
export interface PointRef {
  readonly key: string;
  /** The result of `clusterKey`. */
  readonly cluster: string;
  readonly id: string;
  readonly name?: string;
  readonly at: number;
}

export type PointItem =
  | { readonly ref: PointRef; readonly point: RestorePoint }
  | { readonly ref: PointRef; readonly problem: string };

/** A point before it is written, without its digest. */
export type NewPoint<P extends RestorePoint = RestorePoint> = P extends RestorePoint
  ? Omit<P, 'digest'>
  : never;

const TIME_DIGITS = 16;
const PREFIX = 'restore-points/';
const NAMED =
  /^restore-points\/([0-9a-fA-F-]+)\/(\d{16})-([0-9A-Z]{26})(?:-([A-Za-z][A-Za-z0-9._-]*))?\.json$/;

/**
 * Identifies a cluster within a repository: the id of a native cluster, or the fingerprint of a Restate
 * cluster.
 */
type PointCluster = RestorePoint['cluster'];

export function clusterKey(cluster: PointCluster): string {
  return 'id' in cluster ? cluster.id : cluster.fingerprint;
}

/**
 * The restore points of a repository. They have their own prefix, separate from their cluster's data, so that
 * an operator who has lost everything but the repository finds them with one short listing. The objects are
 * immutable and written with create-if-absent, and each is read back before it counts as written. Calls may
 * throw `PortError`.
 */
export class RestorePoints {
  readonly repository: Repository;

  constructor(repository: Repository) {
    this.repository = repository;
  }

  /**
   * The point is durable when this resolves. The caller must first make everything that the point refers to
   * durable, and lock the entries of a native point. The point gets a later time than all others of its
   * cluster; otherwise an older point from a clock that was ahead would remain the latest.
   */
  async write<P extends NewPoint>(made: P): Promise<P> {
    await this.#lockBase(made);
    const newest = (await this.list(clusterKey(made.cluster))).at(-1);
    const point = { ...made, at: Math.max(made.at, (newest?.at ?? 0) + 1) };
    const document = withDigest(point);
    const name = point.name === undefined ? '' : `-${point.name}`;
    const key =
      `${PREFIX}${clusterKey(point.cluster)}/${padded(point.at, TIME_DIGITS)}-${point.id}` + `${name}.json`;
    await createObject(this.repository, key, encodeDocument(document));
    const ref = parseRef(key);
    if (ref === undefined) throw new Error(`${key} is not a valid restore point key`);
    const written = await this.read(ref);
    if ('point' in written && written.point.digest === document.digest) return point;
    throw bad(
      this.repository,
      ref,
      'problem' in written ? written.problem : 'A different restore point is stored under its name.',
    );
  }

  /** Lists the points of one cluster (by `clusterKey`) or of all clusters, oldest first. */
  async list(cluster?: string): Promise<PointRef[]> {
    const prefix = cluster === undefined ? PREFIX : `${PREFIX}${cluster}/`;
    return (await listed(this.repository, prefix, parseRef)).sort((a, b) => a.at - b.at);
  }

  async read(ref: PointRef): Promise<PointItem> {
    const found = await readObject(this.repository, ref.key, decodeRestorePoint);
    if (found === undefined) return { ref, problem: 'It no longer exists.' };
    if (!found.ok) return { ref, problem: found.problem };
    const { id, at, cluster } = found.value;
    if (id !== ref.id || at !== ref.at || clusterKey(cluster) !== ref.cluster)
      return { ref, problem: 'Its contents do not match its name.' };
    return { ref, point: found.value };
  }

  /**
   * Selects a point as `pickPoint` does. Throws if there is none, if it is damaged, or if a point of another
   * cluster also matches.
   */
  async find(wanted: string, cluster?: string): Promise<RestorePoint> {
    const refs = await this.list(cluster);
    const ref = pickPoint(refs, wanted);
    if (ref === undefined) throw unknownPoint(this.repository, wanted);
    const others = refs.filter((one) => one.cluster !== ref.cluster);
    if (!ref.id.startsWith(wanted.toUpperCase()) && pickPoint(others, wanted) !== undefined)
      throw refusal('E_USAGE', {
        message: `Several clusters have restore points in ${this.repository.url}, so ${wanted} is ambiguous.`,
        hint:
          'Select the restore point by its id. ' +
          '`vlog-dr restore-point list` shows the cluster of each one.',
      });
    const item = await this.read(ref);
    if ('point' in item) return item.point;
    throw bad(this.repository, ref, item.problem);
  }

  /** Throws if a word that stands for a time is also the name of a point. */
  async assertNotNamed(word: string): Promise<void> {
    const ref = isTimeWord(word) ? (await this.list()).findLast(({ name }) => name === word) : undefined;
    if (ref === undefined) return;
    throw refusal('E_USAGE', {
      message: `${word} is a time, and also the name of a restore point of ${momentText(ref.at)}.`,
      hint: `For that point, give its id ${ref.id}. Otherwise, give \`latest\` or a time such as "24 hours ago".`,
    });
  }

  /**
   * Deletes a point. Idempotent. The objects that the point refers to are kept, because other points may need
   * them.
   */
  async remove(ref: PointRef): Promise<void> {
    await this.repository.delete(ref.key);
  }

  /** A point must not stay locked for longer than its base. */
  async #lockBase(point: NewPoint): Promise<void> {
    const { repository } = this;
    if (point.engine === 'native') return;
    // The base has extended the locks of its own chunks.
    const bases = new Bases(repository, BigInt(point.cluster.fingerprint));
    if (point.base !== undefined) await repository.locks?.extend([bases.refOf(point.base).key]);
  }
}

/**
 * Selects a point by id, id prefix or name. A name selects the newest point with that name, and `latest` the
 * newest of all. `refs` must be sorted oldest first.
 */
export function pickPoint(refs: readonly PointRef[], wanted: string): PointRef | undefined {
  if (wanted === 'latest') return refs.at(-1);
  return (
    refs.findLast(({ name }) => name === wanted) ??
    (wanted.length < 4 ? undefined : refs.findLast(({ id }) => id.startsWith(wanted.toUpperCase())))
  );
}

/** Returns `undefined` if the key is not that of a restore point. */
function parseRef(key: string): PointRef | undefined {
  const [, cluster, at, id, name] = NAMED.exec(key) ?? [];
  if (cluster === undefined || at === undefined || id === undefined) return undefined;
  return { key, cluster, id, at: Number(at), ...(name !== undefined && { name }) };
}

export function unknownPoint({ url }: Repository, wanted: string): DrError {
  if (parseMoment(wanted) !== undefined)
    return refusal('E_UNKNOWN_POINT', {
      message: `${JSON.stringify(wanted)} is a time, but this command needs a restore point.`,
      hint: 'Give `latest` for the newest one, or choose one from `vlog-dr restore-point list`.',
    });
  return refusal('E_UNKNOWN_POINT', {
    message: `${url} has no restore point ${wanted}.`,
    hint: 'Run `vlog-dr restore-point list` to see the available restore points.',
  });
}

function bad({ url }: Repository, { key, id }: PointRef, problem: string): DrError {
  return refusal('E_BAD_SNAPSHOT', {
    message: `Restore point ${id} in ${url} cannot be used. ${problem}`,
    hint: 'Run `vlog-dr restore-point list` to see the other restore points.',
    context: { key },
  });
}

export interface CreatedPoint<Point = NewPoint<NativePoint> | NewPoint<RestatePoint>> {
  readonly point: Point;
  readonly tries: number;
  readonly warnings: readonly string[];
  /** Restate only. It is a released field of the JSON result. */
  readonly needsVolumes?: false;
}
