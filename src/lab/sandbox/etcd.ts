import { request } from 'undici';
import { z } from 'zod';
import { parseJson } from '../../core/codec/json.ts';
import { DrError, messageOf } from '../../core/errors.ts';
import { initialCluster, memberFlags } from '../../engines/metastore/etcd/options.ts';
import { cleanEnvironment } from '../../engines/metastore/etcd/private/programs.ts';
import { exists } from '../../system/durableFile.ts';
import { readReplyText } from '../../system/input.ts';
import type { Clock } from '../../system/ports.ts';
import { programInPath } from '../../system/processes.ts';
import { retry } from '../../system/retry.ts';
import { metaStoreDataOf, type Sandbox, urlOf } from './layout.ts';
import { answers, isMajorityRunning, startProcess } from './processes.ts';
import type { SandboxState } from './results.ts';

/**
 * A member does not respond until it has found a majority. If no majority is running, stop waiting after this
 * time.
 */
const ALONE_MS = 3_000;

type EtcdMember = Extract<SandboxState['metaStore'], { kind: 'etcd' }>['members'][number];

/** Returns the path of `etcd`. Throws `E_PROGRAM_MISSING` if it is not installed. */
export async function etcdProgram(): Promise<string> {
  const path = await programInPath('etcd');
  if (path !== undefined) return path;
  throw new DrError('E_PROGRAM_MISSING', {
    message: 'There is no `etcd` in PATH. Nothing was started.',
    hint:
      'Install it (Debian, Ubuntu: `apt-get install etcd-server`; macOS: `brew install etcd`), ' +
      'or use `--metastore file`.',
  });
}

/**
 * Starts a member at its own addresses, with its existing data if it has any, and waits until it serves
 * requests.
 */
export async function startEtcdMember(
  { sandbox, clock }: { readonly sandbox: Sandbox; readonly clock: Clock },
  id: string,
): Promise<void> {
  const { metaStore } = sandbox.state;
  const members = metaStore.kind === 'etcd' ? metaStore.members : [];
  const member = members.find((one) => one.id === id);
  if (member === undefined) throw new Error(`${id} is not an etcd member of this sandbox`);
  const path = await etcdProgram();
  const hasData = await exists(metaStoreDataOf(sandbox, id));
  const joined = hasData ? undefined : await joinAnew(member, members, clock);
  const startedAt = clock.now();
  const isAlone = async () =>
    clock.now() - startedAt > ALONE_MS && !(await isMajorityRunning(sandbox, members));
  await startProcess({ sandbox, clock }, id, {
    args: buildFlags(sandbox, members, member, joined),
    program: { path, env: cleanEnvironment() },
    ready: async () => (await answers(`${urlOf(member.port)}/version`)) || (await isAlone()),
  });
}

/** A member that already has data ignores the `--initial-cluster*` flags. */
function buildFlags(sandbox: Sandbox, members: readonly EtcdMember[], member: EtcdMember, joined?: string) {
  return [
    ...memberFlags(describeEtcdMember(member), metaStoreDataOf(sandbox, member.id)),
    ...['--logger', 'zap', '--log-outputs', 'stderr', '--log-level', 'warn'],
    ...['--initial-cluster', joined ?? initialCluster(members.map(describeEtcdMember))],
    ...['--initial-cluster-token', sandbox.state.clusterId],
    ...['--initial-cluster-state', joined === undefined ? 'new' : 'existing'],
  ];
}

/** The member as a configuration file lists it. `dataDir` is relative to the sandbox. */
export function describeEtcdMember({ id, port, peerPort }: EtcdMember) {
  return { name: id, clientUrl: urlOf(port), peerUrl: urlOf(peerPort), dataDir: `metastore/${id}` };
}

/**
 * The request timeout. etcd drops a membership change that coincides with an election, and never responds to
 * it.
 */
const REJOIN_ASK_MS = 2_000;
const POLL_MS = 250;
/** etcd refuses new members until all existing members have been healthy for several seconds. */
const PATIENCE_MS = 30_000;

const memberListSchema = z.object({
  members: z.array(
    z.object({ ID: z.string(), peerURLs: z.array(z.string()), clientURLs: z.array(z.string()).default([]) }),
  ),
});

type Listed = z.infer<typeof memberListSchema>;

/**
 * Rejoins a member that lost its data. It must not return under its old identity, because it has forgotten
 * its votes, so the other members remove it and add a new one. Returns the `--initial-cluster` value to join
 * with. Returns `undefined` if no other member responds, in which case the cluster is only now being formed.
 */
async function joinAnew(
  member: EtcdMember,
  members: readonly EtcdMember[],
  clock: Clock,
): Promise<string | undefined> {
  const others = members.filter(({ id }) => id !== member.id);
  const answers = await Promise.all(others.map((other) => call(other, 'list', {}).catch(() => undefined)));
  const [listed] = answers.filter((answer) => answer !== undefined);
  if (listed === undefined) return undefined;
  if (isAwaited(listed, member)) return clusterOf(listed, members);
  const living = others.filter((_, index) => answers[index] !== undefined);
  if (living.length * 2 <= members.length)
    throw notTaken(member, `${living.length} of ${members.length} are running`);
  return clusterOf(await replace(member, living, clock), members);
}

/**
 * Removes the old member and then adds the new one. Each step is retried until the member list shows its
 * effect.
 */
async function replace(member: EtcdMember, living: readonly EtcdMember[], clock: Clock): Promise<Listed> {
  const change = async (tries: number): Promise<Listed> => {
    const asked = living[tries % living.length] ?? member;
    for (;;) {
      const listed = await call(asked, 'list', {});
      if (isAwaited(listed, member)) return listed;
      const old = entryOf(listed, member);
      if (old === undefined) await call(asked, 'add', { peerURLs: [urlOf(member.peerPort)] });
      else await call(asked, 'remove', { ID: old.ID });
    }
  };
  return await retry(clock, { forMs: PATIENCE_MS, everyMs: POLL_MS }, change, () => true).catch((error) => {
    throw notTaken(member, messageOf(error), error);
  });
}

function entryOf({ members }: Listed, { peerPort }: EtcdMember) {
  return members.find(({ peerURLs }) => peerURLs.includes(urlOf(peerPort)));
}

/** Whether the member was added to the list but has never started. */
function isAwaited(listed: Listed, member: EtcdMember): boolean {
  return entryOf(listed, member)?.clientURLs.length === 0;
}

function clusterOf(listed: Listed, members: readonly EtcdMember[]): string {
  return initialCluster(
    members.filter((member) => entryOf(listed, member) !== undefined).map(describeEtcdMember),
  );
}

function notTaken({ id }: EtcdMember, why: string, cause?: unknown): DrError {
  return new DrError('E_UNREACHABLE', {
    message:
      `${id} has no data, and the running members could not add it again (${why}). ` +
      'It was not started, and their data is unchanged.',
    hint: 'etcd cannot add members without a majority. `sandbox lose-metastore` starts an empty etcd.',
    context: { id },
    cause,
  });
}

async function call({ port }: EtcdMember, what: 'list' | 'add' | 'remove', body: object) {
  const answer = await request(`${urlOf(port)}/v3/cluster/member/${what}`, {
    method: 'POST',
    body: JSON.stringify(body),
    headersTimeout: REJOIN_ASK_MS,
    bodyTimeout: REJOIN_ASK_MS,
  });
  const text = await readReplyText(answer.body);
  if (answer.statusCode !== 200) throw new Error(`etcd answered ${answer.statusCode}: ${text.slice(0, 300)}`);
  return memberListSchema.parse(parseJson(text));
}
