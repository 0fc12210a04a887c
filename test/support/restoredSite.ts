import { expect } from 'vitest';
import { assess } from '../../src/commands/assess/native.ts';
import { observeAndPlanPoint } from '../../src/commands/restore/native/point/observe.ts';
import { restorePointKind } from '../../src/commands/restore/native/point/plan.ts';
import { decodePlanFile } from '../../src/commands/shared/savedPlans.ts';
import { PortError } from '../../src/core/errors.ts';
import { NO_EVIDENCE } from '../../src/core/evidence.ts';
import type { ClusterId } from '../../src/core/ids.ts';
import { formatTime } from '../../src/core/moment.ts';
import { Archiver } from '../../src/engines/native/archive/archiver.ts';
import { applySourcesPrune, planSourcesPrune } from '../../src/engines/native/backup/pruneReplaced.ts';
import { clientPorts } from '../../src/engines/native/cluster.ts';
import { assertOneCluster } from '../../src/engines/native/observe/liveness.ts';
import { resolveRelativeTime } from '../../src/engines/native/restore/cuts.ts';
import { encodePlanFile } from '../../src/plans/file.ts';
import { LogArchive } from '../../src/repository/native/data/logArchive.ts';
import { withInheritance } from '../../src/repository/native/inheritance/view.ts';
import { listRecords, readOrigin } from '../../src/repository/native/lineage/origins.ts';
import { encodeDocument, withDigest } from '../../src/repository/native/snapshots/format.ts';
import { Snapshots } from '../../src/repository/native/snapshots/snapshots.ts';
import { RestorePoints } from '../../src/repository/restorePoints.ts';
import { toArray } from '../../src/system/concurrency.ts';
import { withMethods } from '../../src/system/ports.ts';
import { CLUSTER_ID, LOG, payloads, TestCluster, texts } from './cluster.ts';
import type { World } from './evidence.ts';
import { Killed } from './faults.ts';
import { MemoryMetaStore } from './memory/metaStore.ts';
import { operationsOn } from './recovery.ts';
import { newJournal, wipe } from './repairs.ts';

/** A restore's requests are no larger than objects, so a kill can leave even a short log partly copied. */
const RESTORED_OBJECT_BYTES = 60;

function withSmallObjects(cluster) {
  const { repository, clusterId } = cluster.archive;
  return {
    ...cluster,
    archive: new LogArchive({ repository, clusterId, objectBytes: RESTORED_OBJECT_BYTES }),
  };
}

let sites = 0;

/** A cluster and its configuration. The servers format every new disk with the first cluster's id. */
export class RestoredSite {
  configured = CLUSTER_ID;
  name = 'test';
  readonly world: TestCluster;
  #metaStore: MemoryMetaStore;
  #archiver: Archiver | undefined;

  constructor(world: TestCluster) {
    this.world = world;
    this.#metaStore = world.metaStore;
  }

  static async start(servers = 3, world: World = {}): Promise<RestoredSite> {
    return new RestoredSite(await TestCluster.start({ servers, snapshots: 'best-effort', ...world }));
  }

  /** The log has `abcdef` in three data objects, and `g` in an open batch. */
  static async withHistory(world: World = {}): Promise<RestoredSite> {
    const site = await RestoredSite.start(3, world);
    for (const pair of ['ab', 'cd', 'ef']) {
      await site.archive(...pair);
      await site.compact();
    }
    await site.archive('g');
    return site;
  }

  /** Empty servers elsewhere that use the same repository. By default they get a copy of this configuration. */
  async beside({ name = this.name, id = this.configured } = {}): Promise<RestoredSite> {
    const { repository, clock } = this.world;
    sites += 1;
    const site = new RestoredSite(
      await TestCluster.empty({
        clusterId: id,
        servers: 3,
        snapshots: 'best-effort',
        seed: 100 + sites,
        repository,
        clock,
      }),
    );
    site.configured = id;
    site.name = name;
    site.lose();
    return site;
  }

  open(wrap = (port) => port, configured = this.configured) {
    const { clock, random, servers } = this.world;
    const location = { repository: withInheritance(wrap(this.world.repository)), clusterId: configured };
    const writtenBy = 'a test';
    const archive = new LogArchive(location);
    const cluster = operationsOn(this.world, {
      archive,
      name: this.name,
      clusterId: configured,
      snapshots: new Snapshots({ ...location, clock, random, writtenBy }),
      metaStore: wrap(this.#metaStore),
      logServers: new Map([...servers].map(([id, server]) => [id, wrap(server)])),
    });
    return { cluster, archive, writtenBy, points: new RestorePoints(location.repository) };
  }

  log(id = LOG) {
    return this.world.client({ ...clientPorts(this.open().cluster), logId: id, clusterId: this.configured });
  }

  /** Appends entries that reach only the archive's batches. Returns a time shortly after their moment. */
  async archive(...entries: string[]): Promise<string> {
    const { clock } = this.world;
    this.#archiver ??= new Archiver(this.open());
    await this.#archiver.runRound();
    await this.log().append(payloads(...entries));
    await clock.sleep(1_000);
    // The first round after a reconfiguration only learns of it.
    await this.#archiver.runRound();
    expect((await this.#archiver.runRound({ isLast: true })).obstacle).toBeUndefined();
    await clock.sleep(10_000);
    return formatTime(clock.now() - 5_000);
  }

  async compact(): Promise<void> {
    await this.#archiver.writer.close();
  }

  async pruneReplaced(keepFrom = Infinity, wrap?) {
    const plans = await planSourcesPrune(this.open().cluster, { keepFrom });
    await applySourcesPrune(this.open(wrap).cluster, plans);
    return plans;
  }

  async listArchiveKeys(id: ClusterId): Promise<string[]> {
    const keys = await toArray(this.world.repository.list(''));
    return keys.filter((key) => key.includes(id) && /\.(open|batch|index|entries)$/.test(key));
  }

  /** Lists the data objects that are stored below the cluster's own prefix. */
  async listObjects(id = this.configured): Promise<string[]> {
    return (await this.listArchiveKeys(id)).filter((key) => key.endsWith('.entries'));
  }

  async rot(key: string): Promise<void> {
    const bytes = Buffer.from(await this.world.repository.get(key));
    bytes[bytes.length >> 1] ^= 1;
    await this.world.repository.put(key, bytes);
  }

  killFollower(): void {
    this.#archiver?.abandon();
    this.#archiver = undefined;
  }

  lose(servers: Iterable<string> = this.world.servers.keys()): void {
    this.killFollower();
    this.#metaStore = new MemoryMetaStore();
    for (const id of servers) wipe(this.world, id);
  }

  /** Copies the MetaStore. The result puts that copy back in its place. */
  async snapshotMetaStore(): Promise<() => void> {
    const copy = new MemoryMetaStore();
    for (const id of await this.#metaStore.list())
      await copy.compareAndSet(id, undefined, await this.#metaStore.get(id));
    await copy.compareAndSetRestore(undefined, await this.#metaStore.getRestore());
    return () => {
      this.killFollower();
      this.#metaStore = copy;
    };
  }

  /** Wraps the ports of an account that may only read the repository. */
  readonly readOnly = (port) => {
    const deny = () => Promise.reject(new PortError('denied', { subject: 'put', message: 'AccessDenied' }));
    return port === this.world.repository ? withMethods(port, { put: deny, putIfAbsent: deny }) : port;
  };

  async plan(typed = 'latest', options = {}) {
    const { cluster, points } = this.open();
    const wanted = await resolveRelativeTime(cluster, typed);
    const plan = await observeAndPlanPoint(cluster, points, {
      wanted,
      typed,
      acceptLoss: new Set(),
      ...options,
    });
    return decodePlanFile(
      'plan.json',
      encodePlanFile({ plan, evidence: NO_EVIDENCE, targetMetaStore: 'registers' }),
    ).plan;
  }

  /** Expects the question that a configuration with a replaced id gets, and answers it with the last replacement. */
  async restoreReplacement() {
    const { histories } = await this.plan().catch((error) => error);
    expect(histories[0].clusterId).toBe(this.configured);
    return await this.restore('latest', { from: histories.at(-1).clusterId });
  }

  async apply(plan, wrap?) {
    const { cluster } = this.open(wrap);
    const adoptClusterId = async (id: ClusterId) => {
      this.configured = id;
    };
    restorePointKind.refuseUnlessApplicable(plan);
    await assertOneCluster(this.open().cluster);
    const connectAs = async (id: ClusterId) => withSmallObjects(this.open(wrap, id).cluster);
    return await restorePointKind.apply(plan, {
      cluster: withSmallObjects(cluster),
      connectAs,
      adoptClusterId,
      journal: newJournal(cluster).journal,
    });
  }

  async restore(wanted?: string, options = {}): Promise<string> {
    await this.apply(await this.plan(wanted, options));
    return (await texts(this.log())).join('');
  }

  /** Runs a restore until it calls this method of a server or the MetaStore. Nothing works for it afterwards. */
  async killRestore(
    typed: string,
    method: string,
    { after = 0, isReadOnly = false, ...options } = {},
  ): Promise<void> {
    let calls = 0;
    const wrap = (port) =>
      method in port
        ? withMethods(port, {
            [method]: (...args) => {
              calls += 1;
              return calls > after ? Promise.reject(new Killed()) : port[method](...args);
            },
          })
        : port;
    const wrapAll = isReadOnly ? (port) => wrap(this.readOnly(port)) : wrap;
    await expect(this.apply(await this.plan(typed, options), wrapAll)).rejects.toThrow(Killed);
    await this.world.clock.sleep(1_000);
  }

  /** Leaves what 0.6.0 would have recorded of the last restore: an origin without its intent, and nothing in the MetaStore. */
  async forgetIntent(): Promise<void> {
    const { repository } = this.world;
    const { intent: _, ...origin } = await readOrigin(repository, this.configured);
    for (const { key } of await listRecords(repository, this.configured)) await repository.delete(key);
    const document = withDigest({ schemaVersion: 1, kind: 'origin', origin });
    await repository.put(`clusters/${this.configured}/origin.json`, encodeDocument(document));
    await this.#metaStore.compareAndSetRestore(await this.#metaStore.getRestore(), '');
  }

  async codes(): Promise<string[]> {
    const { findings } = await assess(this.open().cluster);
    return findings.filter(({ severity }) => severity !== 'info').map(({ code }) => code);
  }

  async advice(): Promise<string> {
    return String((await assess(this.open().cluster)).next?.command);
  }
}
