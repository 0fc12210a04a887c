import { z } from 'zod';
import type { App } from '../../commands/shared/app.ts';
import type { Config, RestateConfig } from '../../config/config.ts';
import { EXIT, type ExitCode } from '../../core/errorCatalogue.ts';
import { asFailure, type DrError, usageError } from '../../core/errors.ts';
import { metaStoreTraits } from '../../core/metaStoreKinds.ts';
import { durationText, folded } from '../../core/text.ts';
import { type Rehearsal, rehearse } from '../../engines/doctor/rehearsal.ts';
import { type DoctorCheck, doctorResultSchema, failed, passed, warned } from '../../engines/doctor/result.ts';
import { recordRehearsal, rehearsalOutcomeSchema } from '../../engines/metastore/rehearsalRecord.ts';
import { shadow } from './shadow.ts';

/** The result of `drill shadow --rehearse-metastore`. */
export const rehearsalResultSchema = z.object({
  ok: z.boolean(),
  outcome: rehearsalOutcomeSchema,
  cluster: z.object({ name: z.string() }),
  fenced: z.literal(false),
  durationMs: z.number(),
  /** Absent if the restore failed or could not start. */
  restore: z
    .object({ member: z.string(), keys: z.number(), sizeBytes: z.number(), durationMs: z.number() })
    .exactOptional(),
  checks: doctorResultSchema.shape.checks,
});
export type RehearsalResult = z.output<typeof rehearsalResultSchema>;

const OUTCOMES = {
  passed: { exit: EXIT.done, severity: 'OK' },
  'passed with warnings': { exit: EXIT.attention, severity: 'WARN' },
  failed: { exit: EXIT.refused, severity: 'CRITICAL' },
} as const;

/** `drill shadow --rehearse-metastore`: tests whether `force-new-cluster` would work on this site. */
export async function rehearseMetaStore(app: App): Promise<ExitCode> {
  const config = await app.anyConfig();
  if (!metaStoreTraits(config.metaStore.kind).isReplicated) throw unsupportedStore();
  const startedAt = app.clock.now();
  const running = config.driver === 'native' ? rehearseNative(app, config) : rehearseRestate(app, config);
  const rehearsal = await running.catch(async (error: unknown) => {
    // Otherwise `doctor` would still report an earlier success.
    if (!app.signal.aborted) await recordRehearsal(config, startedAt, 'failed');
    throw error;
  });
  app.signal.throwIfAborted();
  const outcome = judge(rehearsal.checks);
  await recordRehearsal(config, startedAt, outcome);
  const result: RehearsalResult = {
    ok: outcome === 'passed',
    outcome,
    cluster: { name: config.cluster.name },
    fenced: false,
    durationMs: app.clock.now() - startedAt,
    ...rehearsal,
  };
  app.out.result(result, () => rehearsalText(result));
  return OUTCOMES[outcome].exit;
}

async function rehearseNative(app: App, config: Config): Promise<Rehearsal> {
  const rehearsal = await rehearse(app, await app.openMetaStoreAdmin(config), async (registers) => {
    for (const logId of await registers.list()) await registers.proveWritable(logId);
  });
  if (rehearsal.restore === undefined) return rehearsal;
  return { ...rehearsal, checks: [...rehearsal.checks, await checkChains(app)] };
}

async function rehearseRestate(app: App, config: RestateConfig): Promise<Rehearsal> {
  const admin = await app.openRegisterStoreAdmin(config);
  if (admin === undefined) throw unsupportedStore();
  return await rehearse(app, admin, (registers) => registers.proveWritable());
}

/** A recovery never trusts the survivor's chains by themselves, so it also depends on the LogServers. */
async function checkChains(app: App): Promise<DoctorCheck> {
  const check = 'Chains';
  try {
    const { cluster, config } = await app.connect();
    const { verdict } = await shadow(cluster, () => app.openThrowAwayMetaStore(config));
    if (verdict === 'same') return passed(check, 'the LogServers prove every chain');
    const detail = `the verdict of a rebuild is "${verdict}"; \`vlog-dr drill shadow\` shows why`;
    return verdict === 'differs' ? failed(check, detail) : warned(check, detail);
  } catch (error) {
    return failed(check, asFailure(error).message);
  }
}

function unsupportedStore(): DrError {
  return usageError('--rehearse-metastore applies only to a MetaStore in etcd or ZooKeeper.');
}

function judge(checks: readonly DoctorCheck[]): RehearsalResult['outcome'] {
  if (checks.some(({ state }) => state === 'failed')) return 'failed';
  return checks.some(({ state }) => state === 'warning') ? 'passed with warnings' : 'passed';
}

function rehearsalText({ cluster, outcome, checks, durationMs }: RehearsalResult): string {
  const labels = { ok: 'ok      ', warning: 'WARN    ', failed: 'FAILED  ' } as const;
  return [
    `${cluster.name}: ${OUTCOMES[outcome].severity}, the rehearsal of force-new-cluster ${outcome}`,
    '  This was only a test. No member was changed, and no fence was raised.',
    '',
    ...checks.flatMap(({ check, state, detail }) => folded(`${check}: ${detail}`, labels[state])),
    '',
    `It took ${durationText(durationMs)}. A recovery also has to send the data to the hosts and start the members.`,
  ].join('\n');
}
