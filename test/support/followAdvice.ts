import assert from 'node:assert/strict';
import { assess } from '../../src/commands/assess/native.ts';
import { applyDismiss, planDismiss } from '../../src/commands/log/dismissal.ts';
import { applyReconfigure } from '../../src/commands/reconfigure/apply.ts';
import { planReconfigure } from '../../src/commands/reconfigure/plan.ts';
import { applyRestore } from '../../src/commands/restore/native/log/apply.ts';
import { observeAndPlan } from '../../src/commands/restore/native/log/plan.ts';
import { applyRetire, observeRetire } from '../../src/commands/retire/apply.ts';
import { planRetire } from '../../src/commands/retire/plan.ts';
import { applySeal } from '../../src/commands/seal/native/apply.ts';
import { planSeal } from '../../src/commands/seal/native/plan.ts';
import type { NextCommand } from '../../src/core/commandLine.ts';
import { logletId, serverId } from '../../src/core/ids.ts';
import { recordMoment } from '../../src/engines/native/archive/recordMoment.ts';
import { backupNow } from '../../src/engines/native/backup/backupChains.ts';
import { backupData } from '../../src/engines/native/backup/backupData.ts';
import { verifyLatest } from '../../src/engines/native/backup/verifyLatest.ts';
import type { Cluster } from '../../src/engines/native/cluster.ts';
import { observeReconfigure } from '../../src/engines/native/reconfigure/observe.ts';
import { observeSeal } from '../../src/engines/native/registers/seal.ts';
import { verify } from '../../src/engines/native/verify/verify.ts';
import { allDataPrefix } from '../../src/repository/native/data/format.ts';
import { RestorePoints } from '../../src/repository/restorePoints.ts';
import { toArray } from '../../src/system/concurrency.ts';
import { LOG } from './cluster.ts';
import { exportInMemory, memoryExports } from './memory/exports.ts';
import { applied, planned } from './recovery.ts';
import { admit, newJournal, repair } from './repairs.ts';
import { listWithoutRemedy } from './withoutRemedy.ts';

const MOST_COMMANDS = 15;

/**
 * Runs the commands that `assess` proposes for a log, with every consent, until it proposes none. Returns
 * their verbs. Throws if a command is refused, or if the advice does not end.
 */
export async function followAdvice(cluster: Cluster, log = LOG): Promise<string[]> {
  const ops = { exports: memoryExports(), ...cluster };
  const verbs: string[] = [];
  while (verbs.length < MOST_COMMANDS) {
    const { next, findings } = await assess(ops);
    const [stranded] = listWithoutRemedy(findings);
    if (stranded !== undefined) throw new Error(`${stranded} has no remedy`);
    if (next === null) return verbs;
    verbs.push(next.command.verb);
    if (next.because === 'ARCHIVE_MISSING') await backUpWithMoment(ops, log);
    else await runCommand(ops, next.command, log);
  }
  throw new Error(`the advice does not end: ${verbs.join(', ')}`);
}

/** Saves the entries of a log and a moment, as `backup` does after the chains. */
export async function backUpWithMoment(cluster: Cluster, log = LOG) {
  const deps = { cluster, archive: cluster.archive };
  const saved = await backupData(deps, [log]);
  const { at } = await recordMoment({ ...deps, writtenBy: 'test' }, saved);
  // `backups verify` advises a backup, so that advice must work after any history.
  if (at !== null) assert.equal(await judgeLatest(cluster), 'newest');
  return saved[0];
}

export async function judgeLatest(cluster: Cluster) {
  const { archive } = cluster;
  const keys = await toArray(archive.repository.list(allDataPrefix(archive.clusterId)));
  return await verifyLatest(cluster, { archive, points: new RestorePoints(archive.repository) }, keys);
}

/** Lists the codes of the findings that ask for attention. */
export async function openFindings(ops: Cluster): Promise<string[]> {
  const { findings } = await assess(ops);
  return findings.filter(({ severity }) => severity !== 'info').map(({ code }) => code);
}

export async function sealPlan(ops: Cluster, acceptLoss = new Set([LOG]), logId = LOG) {
  const state = await observeSeal(ops, { logId });
  return planSeal({ cluster: identify(ops), state, consent: { acceptLoss, metaStoreDown: false } });
}

/** Plans and applies one command for a log, with every consent. */
export async function runCommand(ops: Cluster, { verb, args }: NextCommand, log = LOG): Promise<unknown> {
  const consenting = new Set([log]);
  const { archive, snapshots, metaStore } = ops;
  const applying = <P extends { decision: string }>(plan: P) => {
    if (plan.decision !== 'apply') throw new Error(`${verb}: the decision is "${plan.decision}"`);
    return { cluster: ops, plan, journal: newJournal(ops).journal };
  };
  if (verb === 'admit') return admit(ops, args[0] ?? '');
  if (verb === 'repair') return repair(ops, ...(args[1]?.split(',') ?? []));
  if (verb === 'seal') return applySeal(applying(await sealPlan(ops, consenting, log)));
  if (verb === 'verify') return verify(ops, { release: true, acceptLoss: () => consenting });
  if (verb === 'backup' && snapshots) return backupNow({ ...ops, snapshots });
  if (verb === 'reconfigure') {
    const state = await observeReconfigure(ops, log, {});
    return applyReconfigure(applying(planReconfigure({ cluster: identify(ops), state, wish: {} })));
  }
  if (verb === 'restore' && archive) {
    const plan = await observeAndPlan({ cluster: ops, archive }, log, consenting);
    return applyRestore({ ...applying(plan), archive });
  }
  if (verb === 'retire') {
    const consent = { acceptLoss: new Set<never>(), destroyed: false };
    return applyRetire(applying(planRetire(await observeRetire(ops, serverId(args[0] ?? ''), consent))));
  }
  if (verb === 'log export') return exportInMemory(ops, log, logletId(args[2]));
  if (verb === 'log dismiss') {
    const request = { logId: log, logletId: logletId(args.at(-1) ?? '') };
    const { plan, journal } = applying(await planDismiss(ops, request));
    return applyDismiss({ cluster: ops, plan, journal });
  }
  if (verb !== 'rebuild-metastore') throw new Error(`unexpected advice: ${verb}`);
  const consent = { acceptLoss: consenting, acceptUnproven: consenting, oldMetaStoreDestroyed: true };
  return applied(ops, await planned(ops, { consent, into: metaStore }), { into: metaStore });
}

function identify({ clusterId, name }: Cluster) {
  return { id: clusterId, name };
}
