import { z } from 'zod';
import { planRebuild } from '../../commands/rebuild-metastore/native/plan.ts';
import type { RebuildPlan } from '../../commands/rebuild-metastore/native/schema.ts';
import { type Frozen, logIdSchema, serverIdSchema } from '../../core/codec/common.ts';
import { type LogId, recoveryId } from '../../core/ids.ts';
import type { Chain, Segment } from '../../core/native/chain.ts';
import { NO_CONSENT } from '../../core/native/reconstruct/consent.ts';
import { folded, names, plural } from '../../core/text.ts';
import { type Cluster, readRegisters } from '../../engines/native/cluster.ts';
import { observe } from '../../engines/native/observe/observe.ts';
import type { MetaStore } from '../../log/metaStore.ts';

/**
 * Simulates losing the MetaStore now, with no backup. It rebuilds the chains from the LogServers alone into a
 * temporary MetaStore, and compares them with the live one. It writes nothing to the live cluster: no fence,
 * claim or seal. A chain can therefore change during the check, in which case the check is repeated once.
 */
export async function shadow(cluster: Cluster, throwAway: () => Promise<MetaStore>): Promise<ShadowResult> {
  const first = await compareWithLive(cluster, await throwAway());
  return first.verdict === 'moved' ? await compareWithLive(cluster, await throwAway()) : first;
}

const WORST_FIRST = ['differs', 'not proven', 'moved'] as const;

async function compareWithLive(cluster: Cluster, into: MetaStore): Promise<ShadowResult> {
  const { chainCache: _, ...withoutCache } = cluster;
  const { clock } = cluster;
  const begunAt = clock.now();
  const before = await readAllRegisters(cluster.metaStore);
  const observeAt = clock.now();
  const observation = await observe(withoutCache, { useRepository: false }, into);
  const planAt = clock.now();
  // Give no consents, so that the plan shows what the evidence alone can prove.
  const plan = planRebuild({
    observation,
    clusterName: cluster.name,
    consent: NO_CONSENT,
    recoveryId: recoveryId(cluster.random.ulid()),
  });
  const restoreAt = clock.now();
  const rebuilt = await restore(plan, into);
  const compareAt = clock.now();
  const after = await readAllRegisters(cluster.metaStore);
  const logIds = new Set([...before.keys(), ...after.keys(), ...plan.logs.map((log) => log.logId)]);
  const logs = [...logIds].sort().map((logId): ShadowLog => {
    const register = after.get(logId) ?? before.get(logId);
    const planned = plan.logs.find((log) => log.logId === logId);
    const { same, differences } = findDifferences(register, rebuilt.get(logId));
    const rebuild = planned?.verdict ?? 'not found';
    let verdict: ShadowLog['verdict'] = differences.length === 0 ? 'same' : 'differs';
    if (verdict === 'differs' && before.get(logId)?.version !== after.get(logId)?.version) verdict = 'moved';
    else if (rebuild !== 'proven') verdict = 'not proven';
    const version = register?.version ?? null;
    const segments = register?.segments.length ?? 0;
    const problems = planned?.problems.map(({ message }) => message) ?? [];
    return { logId, verdict, rebuild, version, segments, same, differences, problems };
  });
  const endedAt = clock.now();
  const verdict = WORST_FIRST.find((worst) => logs.some((log) => log.verdict === worst)) ?? 'same';
  return {
    ok: verdict === 'same',
    cluster: { id: cluster.clusterId, name: cluster.name },
    verdict,
    fenced: false,
    durationMs: endedAt - begunAt,
    phases: {
      observeMs: planAt - observeAt,
      planMs: restoreAt - planAt,
      restoreMs: compareAt - restoreAt,
      compareMs: endedAt - compareAt,
    },
    servers: {
      answered: plan.servers.filter((one) => one.state !== 'silent').map((one) => one.id),
      silent: plan.servers.filter((one) => one.state === 'silent').map((one) => one.id),
    },
    logs,
  };
}

async function restore(plan: RebuildPlan, into: MetaStore): Promise<Map<LogId, Chain>> {
  const restored = new Map<LogId, Chain>();
  for (const { logId, chain } of plan.logs) {
    if (chain === undefined) continue;
    await into.compareAndSet(logId, undefined, chain);
    const back = await into.get(logId);
    if (back !== undefined) restored.set(logId, back);
  }
  return restored;
}

async function readAllRegisters(metaStore: MetaStore): Promise<Map<LogId, Chain>> {
  return new Map((await readRegisters(metaStore)).map((chain) => [chain.logId, chain]));
}

function findDifferences(register: Chain | undefined, rebuilt: Chain | undefined) {
  if (register === undefined)
    return { same: 0, differences: ['The register is empty, and servers hold loglets of this log.'] };
  if (rebuilt === undefined) return { same: 0, differences: ['Its chain could not be rebuilt.'] };
  const byIndex = new Map(rebuilt.segments.map((segment) => [segment.index, segment]));
  const differences = register.segments.flatMap((segment) => {
    const found = byIndex.get(segment.index);
    byIndex.delete(segment.index);
    // A segment below the trim point does not have to be rebuilt.
    const isTrimmed = segment.end !== undefined && segment.end <= register.trimPoint;
    if (found !== undefined) return segmentDiffers(segment, found);
    return isTrimmed ? [] : [`Segment ${segment.index} would be missing.`];
  });
  const extra = [...byIndex.keys()].map((index) => `Segment ${index} is in no register.`);
  const all = [...differences, ...extra];
  return { same: register.segments.length - differences.length, differences: all };
}

function segmentDiffers(registered: Segment, rebuilt: Segment): string[] {
  if (registered.logletId !== rebuilt.logletId)
    return [`Segment ${registered.index} would be ${rebuilt.logletId} instead of ${registered.logletId}.`];
  const range = ({ start, end }: Segment) => `from ${start} ${end === undefined ? 'on' : `to ${end}`}`;
  if (registered.start === rebuilt.start && registered.end === rebuilt.end) return [];
  return [`Segment ${registered.index} would run ${range(rebuilt)} instead of ${range(registered)}.`];
}

/**
 * The result of `drill shadow`: how the chains that a rebuild would produce now compare with the live ones.
 */
export const shadowResultSchema = z.object({
  ok: z.boolean(),
  cluster: z.object({ id: z.string(), name: z.string() }),
  /** The worst verdict of any log. `same` means that every chain would be rebuilt unchanged and proven. */
  verdict: z.enum(['same', 'moved', 'not proven', 'differs']),
  /** A shadow drill never raises a fence, so the evidence may change while it is collected. */
  fenced: z.literal(false),
  durationMs: z.number(),
  phases: z.object({
    /** The time until every server had responded or timed out. */
    observeMs: z.number(),
    planMs: z.number(),
    /** The time to write the chains to the temporary MetaStore and read them back. */
    restoreMs: z.number(),
    compareMs: z.number(),
  }),
  servers: z.object({ answered: z.array(serverIdSchema), silent: z.array(serverIdSchema) }),
  logs: z.array(
    z.object({
      logId: logIdSchema,
      /** `moved` means that the live chain changed during the check, in both attempts. */
      verdict: z.enum(['same', 'moved', 'not proven', 'differs']),
      rebuild: z.enum(['proven', 'unproven', 'contradiction', 'not found']),
      /** The version of the register, or `null` if the log has no register. */
      version: z.number().nullable(),
      segments: z.number(),
      /** The number of segments that are the same in the live and the rebuilt chain. */
      same: z.number(),
      differences: z.array(z.string()),
      /** Why a rebuild would not be proven. */
      problems: z.array(z.string()),
    }),
  ),
});
export type ShadowResult = Frozen<z.output<typeof shadowResultSchema>>;
type ShadowLog = ShadowResult['logs'][number];

const HEADLINE: Readonly<Record<ShadowResult['verdict'], string>> = {
  same: 'OK, the LogServers alone prove every chain, and a rebuild would reproduce it exactly',
  moved: 'WARN, production was reconfigured during both attempts; try again',
  'not proven': 'WARN, a rebuild from the LogServers alone would not be proven now',
  differs: 'CRITICAL, a rebuild would not reproduce the chains in the MetaStore',
};

const NEXT: Readonly<Record<ShadowResult['verdict'], string>> = {
  same: 'nothing to do.',
  moved: '`vlog-dr drill shadow` at a quieter moment.',
  'not proven':
    'bring back the unreachable servers, or back up to a repository with `vlog-dr backup --follow`.',
  differs: '`vlog-dr assess`',
};

/** Formats the result of `drill shadow` for the terminal. */
export function shadowText(result: ShadowResult): string {
  const { cluster, verdict, servers, phases, durationMs, logs } = result;
  const silent = servers.silent.length === 0 ? '' : `; silent: ${names(servers.silent)}`;
  return [
    `${cluster.name}: ${HEADLINE[verdict]}`,
    '  This was only a test. Nothing was written, and no fence was raised.',
    '',
    `Servers   ${servers.answered.length} answered${silent}`,
    `Took      ${durationMs} ms: asking ${phases.observeMs}, planning ${phases.planMs}, ` +
      `restoring ${phases.restoreMs}, comparing ${phases.compareMs}`,
    ...logs.flatMap(logText),
    '',
    `Next: ${NEXT[verdict]}`,
  ].join('\n');
}

function logText(log: ShadowLog): string[] {
  const version = log.version === null ? 'no register' : `version ${log.version}`;
  return [
    '',
    `Log ${log.logId}: ${log.verdict}; ${version}, ${log.same} of ${plural(log.segments, 'segment')} the same; ` +
      `a rebuild would be ${log.rebuild}`,
    ...log.differences.flatMap((text) => folded(text, '  DIFFERS   ')),
    ...log.problems.flatMap((text) => folded(text, '  UNPROVEN  ')),
  ];
}
