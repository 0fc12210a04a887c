import { assess } from '../../../src/commands/assess/native.ts';
import { nextCommand } from '../../../src/core/commandLine.ts';
import type { Position } from '../../../src/core/ids.ts';
import { lastSegment, type Segment } from '../../../src/core/native/chain.ts';
import { backupData } from '../../../src/engines/native/backup/backupData.ts';
import type { Cluster } from '../../../src/engines/native/cluster.ts';
import { VirtualLog } from '../../../src/log/client/virtualLog.ts';
import { LogArchive } from '../../../src/repository/native/data/logArchive.ts';
import { followAdvice, runCommand } from '../../support/followAdvice.ts';
import { planned } from '../../support/recovery.ts';
import { admit } from '../faults.ts';
import { pause } from '../workload.ts';
import type { MixedCluster } from './cluster.ts';

/** The share of histories that end with a recovery. The others end with a backup, which is cheaper. */
const SHARE = 0.5;

/**
 * Ends a mixed history with one more disaster, and checks that the operator is led out of it. This needs a
 * cluster that is otherwise sound, because advice cannot end well while earlier problems remain.
 */
export async function endWithDisaster(cluster: MixedCluster): Promise<void> {
  const { world, rng } = cluster;
  const endings = rng.chance(SHARE)
    ? [restoreOlderCopy, restoreOlderCopy, loseLastLoglet, retireUnderStripes]
    : [backUpBesideOlderCopy];
  if (world.destroyed.size > 0) return;
  for (const { serverId, disk } of world.serverList())
    if (disk.server.generation === undefined) await admit(world, serverId);
  await world.ensemble?.admit(world.greatestGeneration());
  await cluster.asClient((client) => client.reconfigure());
  const operator = new Operator(cluster);
  const { findings } = await assess(operator.ops);
  if (findings.some(({ severity, code }) => severity !== 'info' && !HARMLESS.has(code))) return;
  world.operatorNames.add('ending');
  if (operator.last().kind === 'zookeeper' && world.rng('split').chance(0.5)) await splitEnsemble(operator);
  await rng.pick(endings)(operator);
}

const HARMLESS = new Set([
  'BACKUP_MISSING',
  'BACKUP_BEHIND',
  'RECOVERY_NOT_VERIFIED',
  'SEGMENT_UNDER_REPLICATED',
]);

/** An operator with a repository for entries, and a client on the same machine. */
class Operator {
  readonly cluster: MixedCluster;
  readonly archive: LogArchive;
  readonly ops: Cluster;

  constructor(cluster: MixedCluster) {
    const { world } = cluster;
    const process = world.process('ending');
    const base = world.cluster(process, cluster.metaStore);
    const repository = world.repository.seenBy(process, world.network);
    this.cluster = cluster;
    this.archive = new LogArchive({ repository, clusterId: base.clusterId });
    this.ops = { ...base, archive: this.archive };
  }

  last(): Segment {
    return lastSegment(this.cluster.chain());
  }

  client(): VirtualLog {
    const { chainCache: _, ...ops } = this.ops;
    return new VirtualLog({ ...ops, logId: this.cluster.log });
  }

  /** Appends entries with this text, and returns their positions. */
  async append(text: string, count: number): Promise<readonly Position[]> {
    const result = await this.client().append(Array.from({ length: count }, () => Buffer.from(text)));
    this.require('the log takes appends', result.outcome === 'acknowledged', `${text}: ${result.outcome}`);
    await pause(this.cluster.world, 200);
    return result.positions;
  }

  async backUp() {
    return (await backupData({ cluster: this.ops, archive: this.archive }, [this.cluster.log]))[0];
  }

  run(verb: string, ...args: string[]): Promise<unknown> {
    this.cluster.tell(`${verb} ${args.join(' ')}`);
    return runCommand(this.ops, nextCommand(verb, ...args), this.cluster.log);
  }

  require(invariant: string, holds: boolean, message: string): void {
    if (!holds) this.cluster.world.oracle.violate(invariant, message);
  }

  /** Follows the advice, after which the log must serve the backed-up entries and append above them. */
  async requireRecovered(text: string, backedUp: readonly Position[]): Promise<void> {
    await followAdvice(this.ops, this.cluster.log);
    const [next = 0n] = await this.append('after', 1);
    const [from] = backedUp;
    if (from === undefined) return;
    const read: string[] = [];
    for await (const { payload } of this.client().read({ from, to: from + BigInt(backedUp.length) }))
      read.push(Buffer.from(payload).toString());
    const isKept = backedUp.every((position, at) => position < next && read[at] === text);
    this.require(
      'a backed-up position keeps its entry',
      isKept,
      `${backedUp} hold ${read}; the next is ${next}`,
    );
  }
}

/**
 * A member of the ensemble is restarted without its peers, and a client appends on each side before it
 * rejoins.
 */
async function splitEnsemble(operator: Operator): Promise<void> {
  const { cluster, ops } = operator;
  const { ensemble } = cluster.world;
  if (ensemble === undefined) return;
  const mode = cluster.rng.pick(['standalone', 'leader'] as const);
  cluster.tell(`a member of the ensemble restarts as ${mode}`);
  const before = cluster.entries.length;
  const moveToMajority = ensemble.split(mode);
  await cluster.append(2);
  moveToMajority();
  await cluster.append(2);
  const positions = cluster.entries.slice(before).map(({ position }) => position);
  const isUnique = new Set(positions).size === positions.length;
  operator.require('2 one entry at a position', isUnique, `the two sides acknowledged ${positions}`);
  const { findings } = await assess(ops);
  const isCritical = findings.some(
    ({ code, severity }) => code === 'ENSEMBLE_SPLIT' && severity === 'critical',
  );
  operator.require('a split ensemble is critical', isCritical, `a ${mode} member went unreported`);
  ensemble.rejoin();
  await operator.append('rejoined', 1);
}

/**
 * The stores of the last loglet are restored from a copy that lacks backed-up entries. A client may then
 * reuse them.
 */
async function restoreOlderCopy(operator: Operator): Promise<void> {
  const { cluster, ops, archive } = operator;
  const { rng, log } = cluster;
  const { logletId } = operator.last();
  const putBack = takeCopy(cluster, operator.last());
  const lost = await operator.append('old', rng.between(1, 4));
  await operator.backUp();
  cluster.tell(`the stores of the last loglet are restored to before ${lost[0]}`);
  putBack();
  const isReused = rng.chance(0.4);
  if (isReused) await operator.append('new', rng.between(1, 6));
  const { findings } = await assess(ops);
  const isCritical = findings.some(({ severity }) => severity === 'critical');
  operator.require('a tail that went backwards is critical', isCritical, `${lost} are lost unnoticed`);
  if (!isReused) {
    const [plan] = (await planned(ops)).logs;
    operator.require(
      'a rebuild is not proven below the backup',
      plan?.verdict !== 'proven',
      `${lost} are omitted`,
    );
    return operator.requireRecovered('old', lost);
  }
  const isSameLoglet = operator.last().logletId === logletId;
  const isSkipped = isSameLoglet && (await operator.backUp())?.outcome === 'done';
  operator.require('a backup never takes other entries for held', !isSkipped, `${lost} were skipped`);
  await operator.requireRecovered('new', []);
  await operator.backUp();
  const held = await Promise.all(
    (await archive.objects(log, logletId)).map((object) => archive.readObject(log, logletId, object)),
  );
  const isStale =
    isSameLoglet &&
    held.flatMap((one) => [...one]).some(({ payload }) => Buffer.from(payload).toString() === 'old');
  operator.require('a backup never takes other entries for held', !isStale, `${lost} still count as held`);
}

/**
 * The sequencer dies, another member is restored from an older copy, and a client seals the survivors. A third
 * member must remain, because nothing else would show that the restored store has lost entries.
 */
async function backUpBesideOlderCopy(operator: Operator): Promise<void> {
  const { cluster } = operator;
  const { world, rng } = cluster;
  const { kind, nodeset, sequencer } = operator.last();
  if (kind !== 'native' || nodeset.length < 3) return;
  const { serverId } = rng.pick(nodeset.filter((member) => member.serverId !== sequencer.serverId));
  const putBack = world.server(serverId).takeCopy();
  await operator.append('old', rng.between(1, 3));
  const { positions, outcome } = await operator.client().append([Buffer.from('last')]);
  operator.require('the log takes appends', outcome === 'acknowledged', `last: ${outcome}`);
  await cluster.setDown([sequencer.serverId]);
  cluster.tell(`${serverId} is restored from an older copy`);
  putBack();
  await cluster.asClient((client) => client.reconfigure());
  const backup = await operator.backUp();
  operator.require(
    'a complete backup has every acknowledged entry',
    backup?.outcome !== 'done' || backup.upTo > positions[0],
    `the backup ends at ${backup?.upTo}, but ${positions} was acknowledged`,
  );
}

function takeCopy({ world }: MixedCluster, { kind, nodeset }: Segment): () => void {
  if (kind === 'zookeeper' && world.ensemble) return world.ensemble.znodes.takeCopy();
  const copies = nodeset.map(({ serverId }) => world.server(serverId).takeCopy());
  return () => {
    for (const putBack of copies) putBack();
  };
}

/** Every store of the last loglet gets a new disk, and the operator seals it as the manual says. */
async function loseLastLoglet(operator: Operator): Promise<void> {
  const { cluster } = operator;
  const { world, rng } = cluster;
  const positions = await operator.append('old', rng.between(1, 4));
  const isBackedUp = rng.chance(0.6);
  if (isBackedUp) await operator.backUp();
  const members = operator.last().nodeset.map(({ serverId }) => serverId);
  await cluster.replaceDisks(members);
  for (const id of members) {
    if (id === world.ensemble?.serverId) await world.ensemble.admit(world.greatestGeneration());
    else if (world.server(id).disk.server.generation === undefined) await admit(world, id);
  }
  await operator.run('seal');
  await operator.requireRecovered('old', isBackedUp ? positions : []);
}

/** Two stripes cover all servers in service, and one of those servers is then retired. */
async function retireUnderStripes(operator: Operator): Promise<void> {
  const { cluster, ops } = operator;
  const servers = cluster.usable();
  const smallest = cluster.chain().nextRules[0]?.minNodesetSize ?? 1;
  if (servers.length % 2 !== 0 || servers.length < 2 * Math.max(2, smallest)) return;
  await operator.client().reconfigure({ kind: 'striped', stripes: 2, separateNodesets: true, servers });
  const { logletId } = operator.last();
  await operator.append('striped', cluster.rng.between(2, 5));
  const retired = cluster.rng.pick(servers);
  await operator.client().reconfigure({ kind: 'native', exclude: [retired] });
  await operator.run('repair', '--replace', retired);
  if ((await operator.run('retire', retired).catch(() => undefined)) === undefined) return;
  await followAdvice(ops, cluster.log);
  const segment = (await assess(ops)).logs[0]?.segments.find((one) => one.logletId === logletId);
  operator.require(
    'advice ends with a healthy cluster',
    segment?.underReplicated === false,
    `${logletId} stays under-replicated`,
  );
}
