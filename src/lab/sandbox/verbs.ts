import { readdir, rm } from 'node:fs/promises';
import type { Clock } from '../../system/ports.ts';
import { processIn, signalProcess } from '../../system/processes.ts';
import { pollUntil } from '../../system/retry.ts';
import {
  memberDataDir,
  memberIds,
  metaStoreDataOf,
  paths,
  requireMember,
  type Sandbox,
  type Startable,
  urlOf,
} from './layout.ts';
import { killProcess, readState } from './processes.ts';
import type { LostMetaStore, MemberStatus, SandboxStatus, VerbResult } from './results.ts';
import { ensembleUrl } from './zookeeper.ts';

export async function sandboxStatus(sandbox: Sandbox): Promise<SandboxStatus> {
  const { dir, state } = sandbox;
  const listStatus = (all: readonly { id: string; port: number }[]) =>
    Promise.all(all.map((member) => statusOf(member, memberDataDir(sandbox, member.id))));
  const statusOf = async (member: { id: string; port: number }, dataDir: string): Promise<MemberStatus> => {
    const { id, port } = member;
    const found = await readState(sandbox, id);
    const url = 'electionPort' in member ? ensembleUrl([member]) : urlOf(port);
    return { id, url, state: found.state, pid: found.pid ?? null, dataDir };
  };
  const members = await listStatus(state.metaStore.members);
  return {
    dir,
    config: paths.config(dir),
    clusterId: state.clusterId,
    logServers: await listStatus(state.logServers),
    metaStore: {
      kind: state.metaStore.kind,
      endpoints: members.map((member) => member.url),
      pids: members.flatMap(({ pid }) => (pid === null ? [] : [pid])),
      dataDirs: members.map((member) => member.dataDir),
      members,
    },
    ...(state.zookeeper && {
      zookeeper: {
        url: ensembleUrl(state.zookeeper.members),
        members: await listStatus(state.zookeeper.members),
      },
    }),
    repository: state.repository ?? null,
    logs: state.logs,
    ...(state.restate && {
      restate: {
        ingress: state.restate.nodes.map(({ ingressPort }) => urlOf(ingressPort)),
        admin: state.restate.nodes.map(({ adminPort }) => urlOf(adminPort)),
        counters: await statusOf(state.restate.counters, ''),
      },
    }),
  };
}

type Change = (id: string) => Promise<void>;

/** Validates all ids before it changes any member, so that a misspelled id changes nothing. */
async function changeEach(sandbox: Sandbox, ids: readonly string[], change: Change): Promise<VerbResult> {
  for (const id of ids) requireMember(sandbox, id);
  const members = await Promise.all(
    ids.map(async (id) => {
      const was = (await readState(sandbox, id)).state;
      await change(id);
      return { id, was, state: (await readState(sandbox, id)).state };
    }),
  );
  return { dir: sandbox.dir, members };
}

/** Kills the members with SIGKILL. */
export function killMembers(sandbox: Sandbox, ids: readonly string[], clock: Clock): Promise<VerbResult> {
  return changeEach(sandbox, ids, (id) => killProcess(sandbox, id, clock));
}

/**
 * Sends a signal and waits until the members have left the state `before`, because signals arrive
 * asynchronously.
 */
function signalMembers(signal: NodeJS.Signals, before: 'running' | 'paused') {
  return (sandbox: Sandbox, ids: readonly string[], clock: Clock): Promise<VerbResult> =>
    changeEach(sandbox, ids, async (id) => {
      const identity = await processIn(paths.process(sandbox.dir, id));
      if (identity !== undefined) await signalProcess(identity, signal);
      await pollUntil(clock, { everyMs: 5 }, async () => (await readState(sandbox, id)).state !== before);
    });
}

/** Paused members keep their connections but do not respond, like a hung machine. */
export const pauseMembers = signalMembers('SIGSTOP', 'running');
export const resumeMembers = signalMembers('SIGCONT', 'paused');

/** Kills the members and deletes their data, which simulates a replaced disk. */
export function wipeMembers(sandbox: Sandbox, ids: readonly string[], clock: Clock): Promise<VerbResult> {
  return changeEach(sandbox, ids, async (id) => {
    await killProcess(sandbox, id, clock);
    if (requireMember(sandbox, id) === 'service') return;
    await rm(memberDataDir(sandbox, id), { recursive: true, force: true });
  });
}

/**
 * Starts the stopped members at their previous addresses. A wiped LogServer is formatted again, but not
 * admitted.
 */
export function startMembers(access: Startable, ids: readonly string[]): Promise<VerbResult> {
  return changeEach(access.sandbox, ids, async (id) => {
    if ((await readState(access.sandbox, id)).state === 'stopped') await access.start(id);
  });
}

const GRACE_MS = 5_000;

/**
 * Stops all processes gracefully, and kills those that do not exit in time. If the data is to be deleted, it
 * kills them immediately.
 */
export async function stopSandbox(
  sandbox: Sandbox,
  { clock, deleteData }: { readonly clock: Clock; readonly deleteData: boolean },
): Promise<VerbResult> {
  const stop = async (id: string) => {
    // A paused process would not receive SIGTERM until it is resumed.
    const mayEnd = !deleteData && (await readState(sandbox, id)).state === 'running';
    await killProcess(sandbox, id, clock, mayEnd ? GRACE_MS : 0);
  };
  const result = await changeEach(sandbox, memberIds(sandbox), stop);
  // Also stop processes that are not members, such as a served copy of the MetaStore.
  for (const id of await startedIn(sandbox)) await stop(id);
  if (deleteData) await rm(sandbox.dir, { recursive: true, force: true });
  return result;
}

async function startedIn({ dir }: Sandbox): Promise<string[]> {
  const files = await readdir(paths.processes(dir)).catch(() => []);
  return files.flatMap((file) => /^([a-z][a-z0-9-]*)\.json$/.exec(file)?.[1] ?? []);
}

/**
 * Kills the MetaStore members, deletes their data and starts empty ones at the same addresses, as an
 * orchestrator would. The first `keep` members continue to run with their data.
 */
export async function loseMetaStore(
  access: Startable,
  options: { readonly stayDown: boolean; readonly keep: number },
): Promise<LostMetaStore> {
  const { sandbox, clock } = access;
  const ids = sandbox.state.metaStore.members.map((member) => member.id);
  const kept = ids.slice(0, options.keep);
  const lost = ids.slice(options.keep);
  await Promise.all(lost.map((id) => killProcess(sandbox, id, clock)));
  for (const id of lost) await rm(metaStoreDataOf(sandbox, id), { recursive: true, force: true });
  // If any member survives, the lost ones stay down, because the survivors would not recognize an empty
  // member.
  const startedEmpty = options.stayDown || kept.length > 0 ? [] : lost;
  // Start them concurrently, because an etcd member waits for a majority.
  await Promise.all(startedEmpty.map((id) => access.start(id)));
  return { dir: sandbox.dir, lost, kept, startedEmpty };
}
