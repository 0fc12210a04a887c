import { asFailure } from '../../core/errors.ts';
import { metaStoreTraits } from '../../core/metaStoreKinds.ts';
import { durationText, listOf, plural } from '../../core/text.ts';
import type { Runtime } from '../../system/ports.ts';
import { bytesText } from '../../system/progress.ts';
import type { MemberHost, MemberStatus, MetaStoreAdmin } from '../metastore/admin.ts';
import type { RehearsedRestore } from '../metastore/privateRestore.ts';
import { type DoctorCheck, failed, passed, warned } from './result.ts';

/** A host holds the file that it receives and the data restored from it, and also needs a new log. */
const COPIES_ON_HOST = 2;
const LOG_BYTES = 128 * 1024 * 1024;

export type RehearsalAdmin<Registers> = Pick<
  MetaStoreAdmin<Registers, never>,
  'kind' | 'controlledBy' | 'observe' | 'inspectHosts' | 'checkPrograms' | 'rehearse'
>;

export interface Rehearsal {
  readonly checks: DoctorCheck[];
  /** Absent if the restore failed or could not start. */
  readonly restore?: { member: string; keys: number; sizeBytes: number; durationMs: number };
}

/**
 * Runs the part of `force-new-cluster` that happens on this machine, on a copy of a serving member, and checks
 * the conditions for the rest. It only reads from the members and their hosts. `write` runs against the copy.
 */
export async function rehearse<Registers>(
  context: Pick<Runtime, 'clock' | 'reporter'>,
  admin: RehearsalAdmin<Registers>,
  write: (registers: Registers) => Promise<void>,
): Promise<Rehearsal> {
  const members = await admin.observe();
  const programs = await admin.checkPrograms().then(
    (detail) => passed('Programs', detail),
    (error: unknown) => toFailedCheck('Programs', error),
  );
  const source = members.find(({ state }) => state === 'serves');
  const restored: Rehearsal =
    source !== undefined && programs.state === 'ok'
      ? await restore(context, admin, source.name, write)
      : { checks: [] };
  const hosts = (await admin.inspectHosts()).map((host) => checkHost(host, restored.restore?.sizeBytes ?? 0));
  return { ...restored, checks: [checkMembers(members), programs, ...restored.checks, ...hosts] };
}

async function restore<Registers>(
  { clock, reporter }: Pick<Runtime, 'clock' | 'reporter'>,
  admin: RehearsalAdmin<Registers>,
  member: string,
  write: (registers: Registers) => Promise<void>,
): Promise<Rehearsal> {
  const check = 'Restore';
  if (admin.kind === 'zookeeper' && admin.controlledBy === 'operator') {
    const reason = "a ZooKeeper member's data can be copied only from its host";
    return { checks: [failed(check, `${reason}; set \`metaStore.processControl.automatic\``)] };
  }
  const stage = reporter.stage(
    `restoring a copy of ${member} as a private ${metaStoreTraits(admin.kind).product}`,
  );
  const startedAt = clock.now();
  let restored: RehearsedRestore;
  try {
    restored = await admin.rehearse(member, write);
  } catch (error) {
    stage.failed('see below');
    return { checks: [toFailedCheck(check, error)] };
  }
  const { keys, sizeBytes, warnings } = restored;
  const durationMs = clock.now() - startedAt;
  stage.done(plural(keys, 'key'));
  const detail = `${plural(keys, 'key')} (${bytesText(sizeBytes)}) copied from ${member}, restored and compared in ${durationText(durationMs)}`;
  return {
    checks: [passed(check, detail), ...warnings.map((warning) => warned('In a recovery', warning))],
    restore: { member, keys, sizeBytes, durationMs },
  };
}

function toFailedCheck(check: string, error: unknown): DoctorCheck {
  const { message, hint } = asFailure(error);
  return failed(check, listOf(message.replace(/\.?$/, '.'), hint).join(' '));
}

/** The new cluster is formed from the configured peer URLs, which nothing else uses before a recovery. */
function checkMembers(members: readonly MemberStatus[]): DoctorCheck {
  const check = 'Members';
  const serving = members.filter(({ state }) => state === 'serves');
  if (serving.length === 0) return failed(check, 'none is serving; run `vlog-dr assess`');
  const clusters = new Set(serving.map(({ clusterId, peers }) => [clusterId, ...peers.toSorted()].join()));
  if (clusters.size > 1) return failed(check, 'they belong to different clusters; run `vlog-dr assess`');
  const misconfigured = serving.find(({ peerUrl, peers }) => !peers.includes(peerUrl));
  if (misconfigured !== undefined) {
    const { name, peerUrl, peers } = misconfigured;
    return failed(
      check,
      `${name} is configured with the peer URL ${peerUrl}, but the cluster uses ${peers.join(', ')}`,
    );
  }
  const unknown = (serving[0]?.peers ?? []).filter((url) => !members.some(({ peerUrl }) => peerUrl === url));
  const problems = [
    ...members.filter((member) => !serving.includes(member)).map(({ name }) => `${name} is not serving`),
    ...unknown.map((url) => `the member at ${url} is missing from \`metaStore.members\``),
  ];
  if (problems.length > 0) return warned(check, problems.join('; '));
  return passed(check, `${plural(members.length, 'member')} serving one cluster`);
}

function checkHost(host: MemberHost, sizeBytes: number): DoctorCheck {
  const { name, state, obstacle, service, dataDir, through, hasData, freeBytes } = host;
  const check = `Host of ${name}`;
  if (state === 'unchecked')
    return warned(check, 'not checked, because `metaStore.processControl.automatic` is not set');
  if (state !== 'ready') return failed(check, `cannot control it through ${through}: ${obstacle}`);
  if (host.assumed?.fault !== undefined) return failed(check, host.assumed.fault);
  if (hasData !== true) return failed(check, `a recovery would find no data in ${dataDir}`);
  const neededBytes = COPIES_ON_HOST * sizeBytes + LOG_BYTES;
  if (freeBytes !== undefined && freeBytes < neededBytes)
    return failed(
      check,
      `a recovery needs ${bytesText(neededBytes)} in ${dataDir}, which has ${bytesText(freeBytes)} free`,
    );
  return passed(check, `${service} with its data in ${dataDir}, through ${through}`);
}
