import { backupNow } from '../../../../src/engines/native/backup/backupChains.ts';
import { clientPorts } from '../../../../src/engines/native/cluster.ts';
import { VirtualLog } from '../../../../src/log/client/virtualLog.ts';
import { SimFollower } from '../archive/follower.ts';
import type { Bucket } from '../bucket.ts';
import type { ClientRecord } from '../record.ts';
import { append, appendToAll } from '../routine.ts';
import type { Site } from '../site.ts';
import type { BackupWorld } from '../world.ts';

/** One cluster with its application and its follower, and what the operator knows about it. */
export class Deployment {
  readonly site: Site;
  /** The entries that the cluster was restored with, and those that it has acknowledged since. */
  readonly record: ClientRecord;
  /** Every entry that was acknowledged before this time is in a moment that the follower has reported. */
  archivedUntil: number;
  /** It was restored with read-only access, so the repository learns of it only from its follower. */
  isUnrecorded = false;
  #follower: SimFollower | undefined;
  #followedId: string | undefined;

  constructor(site: Site) {
    this.site = site;
    this.record = { entries: [], trims: [], causes: new Map(), lastAppendAt: 0 };
    this.archivedUntil = site.world.scheduler.now;
  }

  get #history() {
    return { world: this.site.world, site: this.site, record: this.record };
  }

  async append(): Promise<void> {
    await appendToAll(this.#history);
  }

  /** Creates the logs and appends to them, as an application does that cannot read the repository. */
  async startWithoutRepository(): Promise<void> {
    const { clusterId, world } = this.site;
    const { snapshots: _, ...ports } = clientPorts(this.site.open());
    for (const logId of world.logIds) {
      const client = new VirtualLog({ ...ports, logId });
      await client.create({ clusterId, isLossAccepted: true });
      // More entries than production has give the new log's moments the higher rank.
      const texts = Array.from({ length: world.rng.pick([1, 200]) }, (_, n) => `new/${n}`);
      await append(this.#history, { client, logId }, texts);
    }
  }

  /** Starts a follower with the configuration as it is now, unless one is running with that configuration. */
  async follow(): Promise<void> {
    const { snapshots, name, clusterId } = this.site.open();
    if (this.#follower !== undefined && this.#followedId === clusterId) return;
    this.stopFollower();
    this.#followedId = clusterId;
    const config = {
      cluster: { name, id: clusterId },
      metaStore: { kind: 'file', dir: '/metastore' },
      logServers: [{ id: 's1', url: 'http://127.0.0.1:1', location: 'r/z/s1' }],
      nodesetSize: 1,
      minNodesetSize: 1,
    };
    await snapshots.saveConfig(JSON.stringify(config));
    this.#follower = new SimFollower(this.#history);
  }

  /** Waits until the archive has a moment that is later than this call. */
  async archive(): Promise<void> {
    const { world } = this.site;
    await this.follow();
    const began = world.scheduler.now;
    while (!this.#follower.hasPassed(began) && world.scheduler.now < began + 90_000) await world.sleep(100);
    world.require(
      'the follower of a restored cluster archives it',
      this.#follower.hasPassed(began),
      'it does not',
    );
    // A follower stores the moments of idle logs only at intervals, and reports them in between.
    this.archivedUntil = began;
    // A real follower also saves the chains, which a restore with read-only access could not.
    if (this.isUnrecorded) await backupNow(this.site.open());
  }

  async work(): Promise<void> {
    await this.append();
    await this.archive();
  }

  stopFollower(): void {
    this.#follower?.process.kill();
    this.#follower = undefined;
  }

  destroy(): void {
    this.stopFollower();
    this.site.killAll();
  }
}

/** The operator's view of the clusters. Nothing in it comes from the repository. */
export interface Estate {
  readonly world: BackupWorld;
  readonly bucket: Bucket;
  production: Deployment;
  /** The clusters that were production earlier. */
  readonly former: Deployment[];
  /** Times that an operator may ask for later, each with the cluster that was production then. */
  marks: Mark[];
  /** Another cluster has a claim to be production, so a restore may ask the operator. */
  isContested: boolean;
  /** The clusters that have counted as production by mistake, until a declaration or a restore corrected that. */
  readonly rivals: Deployment[];
  /** The current restore has a new configuration or that of a former production, so it may ask too. */
  isConfigOutdated?: boolean;
  /** A replaced cluster has recorded a moment, as an idle production does after a rehearsal. A restore may then ask. */
  hasRunBeside?: boolean;
}

/** Whether each of these clusters has been production, or has counted as such. A proper copy never has. */
export function haveClaims({ production, former, rivals }: Estate, ids: readonly string[]): boolean {
  return ids.every((id) => [production, ...former, ...rivals].some(({ site }) => site.clusterId === id));
}

export interface Mark {
  readonly at: number;
  readonly deployment: Deployment;
  /** A restore to that time must hold the entries that were acknowledged before this one. */
  readonly promisedAt: number;
}
