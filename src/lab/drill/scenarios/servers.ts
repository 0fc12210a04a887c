import type { Segment } from '../../../core/native/chain.ts';
import { openLog } from '../../../engines/native/connection.ts';
import { corruptEntries, strandLog } from '../../sandbox/disasters.ts';
import { runLoad } from '../../sandbox/load.ts';
import { killMembers, loseMetaStore, pauseMembers, startMembers, wipeMembers } from '../../sandbox/verbs.ts';
import { loadOptions } from '../native.ts';
import { operate } from '../recovery.ts';
import { type ClusterShape, type Scenario, type Scene, USUAL_CLUSTER } from '../scenario.ts';

/** Returns the members of a past segment that shares no server with the last segment. */
async function membersOfThePast(scene: Scene): Promise<string[]> {
  const last = await lastMembers(scene);
  const past = (await readSegments(scene)).slice(0, -1).reverse();
  const found = past.map(membersOf).find((members) => !members.some((id) => last.includes(id)));
  if (found === undefined) throw new Error('every segment shares a server with the last one');
  return found;
}

/**
 * Six servers, so that loglets alternate between two halves and spare servers remain after one half is lost.
 */
const TWO_HALVES = { ...USUAL_CLUSTER, servers: 6 };

export const lostSegment: Scenario = {
  name: 'lost-segment',
  title: 'All servers of past loglets are destroyed',
  about:
    'Three of six servers are destroyed; some segments were on them alone. ' +
    'The servers are retired, the loss is accepted explicitly, and the log continues.',
  playbook: 'segment-lost',
  cluster: TWO_HALVES,
  disaster: async (scene) => {
    const members = await membersOfThePast(scene);
    await wipeMembers(scene.access.sandbox, members, scene.app.clock);
    return `${members.join(', ')} destroyed`;
  },
  answers: async (scene) => {
    const members = (await membersOfThePast(scene)).sort();
    const consents = members.flatMap((server) => [
      [`retire.${server}.destroyed`, 'destroyed'],
      [`retire.${server}.accept-loss.1`, 'accept-loss 1'],
    ]);
    return { disks: 'destroyed', 'destroyed-servers': members, ...Object.fromEntries(consents) };
  },
  expect: { verdict: 'unproven', loss: 'as stated' },
};

export const lostSegmentReturns: Scenario = {
  name: 'lost-segment-returns',
  title: 'All servers of past loglets are unreachable, and one comes back',
  about: 'Three of six servers are down; some segments are on them alone. One returns with its disk.',
  playbook: 'segment-lost',
  cluster: TWO_HALVES,
  disaster: async (scene) => {
    const members = await membersOfThePast(scene);
    await killMembers(scene.access.sandbox, members, scene.app.clock);
    return `${members.join(', ')} killed`;
  },
  answers: { disks: 'bring-back', returned: 'wait' },
  byHand: async (scene) => {
    const [first = ''] = await membersOfThePast(scene);
    await startMembers(scene.access, [first]);
  },
};

export const lostZone: Scenario = {
  name: 'lost-zone',
  title: 'A zone is lost',
  about:
    'A third of the servers dies at once, among them a member of the last loglet. ' +
    'The log continues on other servers.',
  playbook: 'logservers-lost',
  cluster: { ...USUAL_CLUSTER, servers: 6, zones: 3, minNodesetSize: 2, minZones: 2 },
  clients: 'only wait',
  disaster: async (scene) => {
    const { sandbox } = scene.access;
    const [first = ''] = await lastMembers(scene);
    const zoneOf = (id: string) =>
      sandbox.state.logServers.find((one) => one.id === id)?.location.split('/')[1];
    const dead = sandbox.state.logServers.map((one) => one.id).filter((id) => zoneOf(id) === zoneOf(first));
    await killMembers(sandbox, dead, scene.app.clock);
    return `zone ${zoneOf(first)} with ${dead.join(', ')} killed`;
  },
  answers: { 'back-soon': 'move' },
};

export const movedLog: Scenario = {
  name: 'moved-log',
  title: 'Planned: a log is moved off overloaded servers, and back',
  about: 'Under load, the log is moved off two servers and back again, without loss or downtime.',
  playbook: 'move-log',
  cluster: { ...USUAL_CLUSTER, servers: 6 },
  disaster: async (scene) =>
    `${(await lastMembers(scene)).slice(0, 2).join(' and ')} are wanted for other work`,
  answers: async (scene) => ({
    log: scene.logId,
    servers: (await lastMembers(scene)).slice(0, 2),
    back: 'back',
  }),
};

export const returnedServer: Scenario = {
  name: 'returned-server',
  title: 'A server returns after missing a recovery',
  about:
    'A server was dead while the MetaStore was rebuilt without it. ' +
    'It returns in the old generation, and is fenced before any client uses it.',
  playbook: 'server-returned',
  cluster: { ...USUAL_CLUSTER, minNodesetSize: 3 },
  prepare: async (scene, operator) => {
    const { access, app } = scene;
    const [first = ''] = await lastMembers(scene);
    await killMembers(access.sandbox, [first], app.clock);
    await loseMetaStore(access, { stayDown: false, keep: 0 });
    await operate(operator, 'rebuild-metastore', '--from-loglets', '--old-metastore-destroyed');
    return `the MetaStore was lost and rebuilt while ${first} was dead`;
  },
  disaster: async (scene) => {
    const { members } = await startMembers(scene.access, serverIds(scene));
    const started = members.filter((one) => one.was === 'stopped').map((one) => one.id);
    return `${started.join()} started with its old disk`;
  },
};

export const thinCopies: Scenario = {
  name: 'thin-copies',
  title: 'After an accident a segment has fewer copies than it should',
  about: 'A member hung, then died, and the log continued without it. It returns with an incomplete copy.',
  playbook: 'under-replicated',
  cluster: { ...USUAL_CLUSTER, durability: 'majority' },
  disaster: async (scene) => {
    const { access, app, logId } = scene;
    const [, , third = ''] = await lastMembers(scene);
    await pauseMembers(access.sandbox, [third], app.clock);
    await runLoad({ ...loadOptions(scene), entries: 200 });
    await killMembers(access.sandbox, [third], app.clock);
    await openLog(access.connection, logId).reconfigure();
    await startMembers(access, [third]);
    return `${third} missed the last entries of a segment that has ended`;
  },
};

/** An entry is durable on two of three members, so the tail is unknown if two members are lost. */
const MAJORITY: ClusterShape = { ...USUAL_CLUSTER, durability: 'majority', nodesetSize: 3 };

export const unsealableWait: Scenario = {
  name: 'unsealable-wait',
  title: 'The last loglet cannot be sealed, until a server comes back',
  about:
    'Two of three members of the last loglet are dead. One of them returns with its disk: nothing is lost.',
  playbook: 'loglet-unsealable',
  cluster: MAJORITY,
  disaster: async (scene) => {
    const [first = '', second = ''] = await lastMembers(scene);
    await killMembers(scene.access.sandbox, [first, second], scene.app.clock);
    return `${first} and ${second} killed`;
  },
  answers: { 'wait-or-lose': 'wait', survivor: 'wait' },
  byHand: async (scene) => {
    const [, second = ''] = await lastMembers(scene);
    await startMembers(scene.access, [second]);
  },
};

/** Pauses the third member, so that it misses entries that the other two acknowledge. */
async function lagBehind(scene: Scene): Promise<string> {
  const [, , third = ''] = await lastMembers(scene);
  await pauseMembers(scene.access.sandbox, [third], scene.app.clock);
  return `${third} hangs; the other two continue without it`;
}

export const unsealableLoss: Scenario = {
  name: 'unsealable-loss',
  title: 'The last loglet cannot be sealed, and its servers are permanently lost',
  about:
    'Two of three members of the last loglet are destroyed, with entries that the third one never had. ' +
    'The log continues, and the loss is accepted and recorded.',
  playbook: 'loglet-unsealable',
  cluster: MAJORITY,
  clients: 'only wait',
  prepare: lagBehind,
  disaster: async (scene) => {
    const { access, app } = scene;
    const [first = '', second = '', third = ''] = await lastMembers(scene);
    await wipeMembers(access.sandbox, [first, second], app.clock);
    // Restart the third member. If it were only resumed, it would find the missed entries in its socket
    // buffers.
    await killMembers(access.sandbox, [third], app.clock);
    await startMembers(access, [third]);
    return `${first} and ${second} destroyed; ${third} restarted`;
  },
  answers: { 'wait-or-lose': 'accept-loss', 'accept.1.accept-loss.1': 'accept-loss 1' },
  expect: { verdict: 'unproven', loss: 'as stated' },
};

export const badDisk: Scenario = {
  name: 'bad-disk',
  title: 'A disk has damaged entries',
  about:
    'Bits of twenty entries flip on the disk of one server. A read detects the damage. ' +
    'Intact copies are served, and are used to repair the entries.',
  playbook: 'entries-corrupt',
  cluster: USUAL_CLUSTER,
  disaster: async (scene) => {
    const { access, logId } = scene;
    const [first] = await readSegments(scene);
    const [server = ''] = first === undefined ? [] : membersOf(first);
    const { positions } = await corruptEntries(access, { server, logId, entries: 20 });
    await notice(scene, server);
    return `${positions.length} entries damaged on ${server}, and detected`;
  },
  answers: { disk: 'keep' },
};

/** Reads the damaged copy, because a server detects damage only when the entries are read. */
async function notice(scene: Scene, server: string): Promise<void> {
  const [first] = await readSegments(scene);
  if (first === undefined) return;
  for (const [id, member] of scene.access.logServers)
    if (id === server)
      await member.read({ logletId: first.logletId, from: first.start, to: first.start + 50n });
}

export const stuckLog: Scenario = {
  name: 'stuck-log',
  title: 'A reconfiguration was interrupted',
  about:
    'The last loglet is sealed, its successor was not installed, ' +
    'and the client that was reconfiguring has died.',
  playbook: 'log-stuck',
  cluster: USUAL_CLUSTER,
  clients: 'only wait',
  disaster: async ({ access, logId }) => {
    const { sealed } = await strandLog(access.connection, logId);
    return `loglet ${sealed} sealed, and no successor installed`;
  },
};

/**
 * Reads the segments from the live MetaStore. Unlike the recovery, a scenario may use this knowledge to
 * choose its targets.
 */
async function readSegments({ access, logId }: Scene): Promise<readonly Segment[]> {
  const chain = await access.metaStore.get(logId);
  if (chain === undefined) throw new Error(`log ${logId} has no chain`);
  return chain.segments;
}

function membersOf(segment: Segment): string[] {
  return segment.nodeset.map((member) => member.serverId);
}

/** Returns the members of the last loglet, with the sequencer first. */
export async function lastMembers(scene: Scene): Promise<string[]> {
  const last = (await readSegments(scene)).at(-1);
  if (last === undefined) throw new Error('a chain without a segment');
  const sequencer = last.sequencer?.serverId;
  return membersOf(last).sort((a, b) => Number(b === sequencer) - Number(a === sequencer));
}

export function serverIds({ access }: Scene): string[] {
  return access.sandbox.state.logServers.map((server) => server.id);
}
