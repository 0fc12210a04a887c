import { cp, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { stringify } from 'yaml';
import type { App } from '../../../commands/shared/app.ts';
import { parseYaml } from '../../../config/yaml.ts';
import { usageError } from '../../../core/errors.ts';
import { METADATA_DIRECTORY } from '../../../engines/restate/nodes/dataLayout.ts';
import { replaceFile } from '../../../system/files.ts';
import { readText } from '../../../system/input.ts';
import { freePorts } from '../../../system/network.ts';
import type { Clock } from '../../../system/ports.ts';
import {
  memberIds,
  openSandbox,
  paths,
  type Sandbox,
  type Startable,
  saveSandbox,
  urlOf,
} from '../layout.ts';
import { killProcess } from '../processes.ts';
import type { LostMetaStore, VerbResult } from '../results.ts';
import { loseMetaStore, pauseMembers, resumeMembers, startMembers, wipeMembers } from '../verbs.ts';
import { nodeConfig, nodeConfigPath, restateSandbox } from './members.ts';

/**
 * Simulates the loss of the metadata store.
 *
 * If the store runs on dedicated members, they lose all their data, and the other nodes continue with their
 * cached metadata. If it runs on all nodes, they are killed and restarted without their metadata directories,
 * as after lost volumes, but keep their logs. The first `keep` nodes continue to run, with their metadata and
 * their caches.
 */
export async function loseMetadata(
  access: Startable,
  options: { readonly stayDown: boolean; readonly keep: number },
): Promise<LostMetaStore> {
  const { sandbox, clock } = access;
  const { kind, members } = sandbox.state.metaStore;
  if (kind !== 'builtin' || members.length > 0) return await loseMetaStore(access, options);
  const ids = sandbox.state.logServers.map(({ id }) => id);
  const [kept, lost] = [ids.slice(0, options.keep), ids.slice(options.keep)];
  await Promise.all(lost.map((id) => killProcess(sandbox, id, clock)));
  for (const id of lost)
    await rm(join(paths.logServerData(sandbox.dir, id), id, METADATA_DIRECTORY), {
      recursive: true,
      force: true,
    });
  const startedEmpty = options.stayDown ? [] : lost;
  await Promise.all(startedEmpty.map((id) => access.start(id)));
  return { dir: sandbox.dir, lost, kept, startedEmpty };
}

interface Listed {
  readonly addresses: readonly string[];
  readonly nodes: readonly { readonly name: string; readonly address: string }[];
}

/**
 * Destroys a node and starts an empty replacement. The replacement has a new name, because Restate rejects an
 * empty disk under an old name.
 */
export async function replaceNode(
  app: App,
  directory: string,
  [lost, id]: readonly [string, string],
): Promise<VerbResult> {
  const before = await openSandbox(directory);
  const { dir, state } = before;
  const { restate } = state;
  if (restate === undefined || !restate.nodes.some((node) => node.id === lost))
    throw usageError(`The sandbox has no Restate node ${lost}.`);
  if (memberIds(before).includes(id)) throw usageError(`The sandbox already has ${id}.`);
  await wipeMembers(before, [lost], app.clock);
  const [port = 0, adminPort = 0, ingressPort = 0] = await freePorts(3);
  const others = <T extends { readonly id: string }>(all: readonly T[]) =>
    all.filter((one) => one.id !== lost);
  const sandbox: Sandbox = {
    dir,
    state: {
      ...state,
      logServers: [...others(state.logServers), { id, port, location: 'local/z1/r1' }],
      restate: { ...restate, nodes: [...others(restate.nodes), { id, adminPort, ingressPort }] },
    },
  };
  await saveSandbox(sandbox);
  await replaceFile(nodeConfigPath(dir, id), nodeConfig(sandbox, id));
  await replaceInConfig(sandbox, lost, { name: id, address: urlOf(port) });
  return await startMembers(restateSandbox(sandbox, app.clock), [id]);
}

async function replaceInConfig({ dir }: Sandbox, lost: string, node: Listed['nodes'][number]): Promise<void> {
  const config = parseYaml(await readText(paths.config(dir))) as Listed;
  const { name, address } = node;
  const gone = config.nodes.find((one) => one.name === lost);
  const nodes = [
    ...config.nodes.filter((one) => one !== gone),
    { ...node, dataDir: join('data', name), configFile: nodeConfigPath(dir, name) },
  ];
  const addresses = [...config.addresses.filter((one) => one !== gone?.address), address];
  await replaceFile(paths.config(dir), stringify({ ...config, addresses, nodes }));
}

export interface Volumes {
  /**
   * Copies a node's data at a single point in time, like a volume snapshot, while the other nodes keep
   * running.
   */
  copy(id: string): Promise<void>;
  /** Destroys all nodes and their disks, then restores the copies of the given nodes. It starts no node. */
  replace(ids: readonly string[]): Promise<void>;
}

export function openVolumes(sandbox: Sandbox, clock: Clock): Volumes {
  const copyOf = (id: string) => join(sandbox.dir, 'volumes', id);
  const dataOf = (id: string) => paths.logServerData(sandbox.dir, id);
  return {
    copy: async (id) => {
      await rm(copyOf(id), { recursive: true, force: true });
      await pauseMembers(sandbox, [id], clock);
      await cp(dataOf(id), copyOf(id), { recursive: true });
      await resumeMembers(sandbox, [id], clock);
    },
    replace: async (ids) => {
      const all = sandbox.state.logServers.map((one) => one.id);
      await wipeMembers(sandbox, all, clock);
      for (const id of ids) await cp(copyOf(id), dataOf(id), { recursive: true });
    },
  };
}
