import type { Command } from '../../cli/app.ts';
import { type AnyConfig, clusterIdIn } from '../../config/config.ts';
import { EXIT, type ExitCode } from '../../core/errorCatalogue.ts';
import { asFailure, DrError } from '../../core/errors.ts';
import { folded, inflect, plural } from '../../core/text.ts';
import { checkStoredBackups } from '../../engines/doctor/backups.ts';
import { checkCertificates } from '../../engines/doctor/certificates.ts';
import { checkLastRehearsal } from '../../engines/doctor/lastRehearsal.ts';
import { examineNative } from '../../engines/doctor/native.ts';
import { checkProxy } from '../../engines/doctor/proxy.ts';
import { checkRecoveries } from '../../engines/doctor/recoveries.ts';
import { examineRestate } from '../../engines/doctor/restate.ts';
import {
  type DoctorCheck,
  failed,
  passed,
  preventing,
  type Recovery,
  warned,
} from '../../engines/doctor/result.ts';
import { listUnfinished } from '../../runs/store.ts';
import type { App } from '../shared/app.ts';

/** `doctor`: checks whether a recovery could be run from this machine now. */
export const doctorCommand: Command<App> = async (app) => {
  const config = await app.anyConfig();
  const state = await stateCheck(app, config);
  // Both wait for a server that is unreachable, so they run concurrently.
  const [clusterChecks, certificates] = await Promise.all([checkCluster(app), app.certificates(config)]);
  const checks = [
    checkIdentity(config),
    preventing(state, 'all'),
    ...checkProxy(config),
    ...clusterChecks,
    ...checkCertificates(certificates, app.clock.now()),
    ...(await checkLastRehearsal(config, app.clock.now())),
  ];
  const ok = checks.every(({ state }) => state === 'ok');
  const failure = checks.find(({ state }) => state === 'failed');
  const next = failure && `correct the first failure (${failure.check}), and run \`vlog-dr assess\`.`;
  app.out.result(
    { ok, checks },
    () => {
      const words = { ok: 'ok', warning: 'WARN', failed: 'FAILED' } as const;
      const lines = checks.flatMap(({ check, state, detail }) =>
        folded(`${check}: ${detail}`, `${words[state].padEnd(6)}  `),
      );
      return [
        ...lines,
        ok ? describeReady(checks) : 'Some checks did not pass; see above.',
        ...listPrevented(checks),
      ].join('\n');
    },
    next,
  );
  return toExitCode(checks);
};

const RECOVERIES: Readonly<Record<Recovery, string>> = {
  all: 'every recovery that applies a plan',
  'lost-majority': 'replacing a lost majority of the MetaStore (force-new-cluster)',
  'lost-member': 'replacing one member of the MetaStore (force-new-cluster --replace)',
  nodes: 'every recovery that restarts nodes (rebuild-metastore, repair, empty-nodes)',
  restore: 'restoring the newest backup (restore)',
  objects: 'repairing objects after a bad deployment (restore --service)',
};

function describeReady(checks: readonly DoctorCheck[]): string {
  const conditions = checks.flatMap(({ assumes }) => assumes ?? []);
  return conditions.length === 0
    ? 'Ready.'
    : `The checks passed, but they assume that ${conditions.join(', and that ')}.`;
}

function listPrevented(checks: readonly DoctorCheck[]): string[] {
  const prevented = new Set(checks.flatMap(({ prevents = [] }) => prevents));
  if (prevented.size === 0) return [];
  return [
    'These recoveries could not run from this machine:',
    ...[...prevented].map((recovery) => `  - ${RECOVERIES[recovery]}`),
  ];
}

function checkIdentity(config: AnyConfig): DoctorCheck {
  const check = `Configuration ${config.file}`;
  const id = clusterIdIn(config);
  const { name } = config.cluster;
  if (config.driver === 'native') return passed(check, `cluster ${name}, ${id}`);
  if (id !== undefined) return passed(check, `Restate cluster ${name}, fingerprint ${id}`);
  const risk = 'any cluster with this name is accepted';
  return warned(check, `Restate cluster ${name}, with no fingerprint configured: ${risk}`);
}

async function checkCluster(app: App): Promise<DoctorCheck[]> {
  try {
    const connection = await app.connectAny();
    const [checks, recoveries] = await Promise.all([
      connection.engine === 'restate'
        ? examineRestate(connection)
        : examineNative(connection.cluster, `vlog-dr ${app.version}`, () => app.clocks(connection.config)),
      checkRecoveries(app, connection),
    ]);
    // Skip the restore point if the repository check failed, so that the problem is reported only once.
    const isRead = checks.every(({ part, state }) => state !== 'failed' || part !== 'repository');
    const stored = isRead ? await checkStoredBackups(connection, app.clock.now()) : [];
    return [...checks, ...stored.map((check) => preventing(check, 'restore')), ...recoveries];
  } catch (error) {
    return [preventing(failed('Connection', asFailure(error).message), 'all')];
  }
}

/**
 * Checks the state directory. No plan can be applied without it, because every apply writes a journal there.
 */
async function stateCheck(app: App, config: AnyConfig): Promise<DoctorCheck> {
  const { stateDir } = config;
  const check = `State directory ${stateDir}`;
  try {
    const room = await app.proveWritable(stateDir);
    const advice = 'Free some space, because no plan can be applied without a journal.';
    if (room === 'none') return failed(check, `its disk is full. ${advice}`);
    const runs = await app.runs(config).list();
    const open = listUnfinished(runs);
    const newest = open.at(-1);
    if (newest === undefined && room === 'little') return warned(check, `its disk is nearly full. ${advice}`);
    if (newest === undefined) return passed(check, plural(runs.length, 'run'));
    const detail =
      `${open.length} ${inflect(open.length, 'run was', 'runs were')} not finished; ` +
      `resume the newest with \`vlog-dr runs resume ${newest.runId}\``;
    return warned(check, detail);
  } catch (error) {
    if (!(error instanceof DrError)) throw error;
    return failed(check, error.message);
  }
}

function toExitCode(checks: readonly DoctorCheck[]): ExitCode {
  const servers = checks.filter(({ part }) => part === 'server');
  if (servers.length > 0 && servers.every(({ state }) => state === 'failed')) return EXIT.unreachable;
  return checks.every(({ state }) => state === 'ok') ? EXIT.done : EXIT.attention;
}
