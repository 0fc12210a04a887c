import { versionsBehind } from '../../../native/chain.ts';
import { findUnsigned, reportUnreadableRepository } from '../../backups.ts';
import type { Check } from '../../finding.ts';
import type { ClusterState, LogState } from '../clusterState.ts';
import { mayTakeAppends } from '../lastLoglet.ts';
import { eachLog } from './each.ts';

const backupBehind = eachLog(({ logId, register, snapshot }) => {
  if (register === undefined || snapshot === undefined || versionsBehind(register, snapshot) === 0) return [];
  return {
    code: 'BACKUP_BEHIND',
    message:
      `The newest snapshot of log ${logId} is version ${snapshot.version}, but the register holds version ` +
      `${register.version}. A recovery from the backup alone would miss the later changes.`,
  };
});

const backupMissing: Check<ClusterState> = ({ logs, repositoryUrl, observation }) => {
  if (repositoryUrl === undefined) {
    const message =
      'No repository is configured: if the MetaStore is lost, ' +
      'the chains must be proven from the loglets alone.';
    return logs.length === 0 ? [] : [{ code: 'BACKUP_MISSING', severity: 'info', message }];
  }
  // If the repository did not answer, its contents are unknown. `repositoryUnreachable` reports that case.
  if (observation.rejected.some((one) => one.name === repositoryUrl)) return [];
  const missing = logs.filter(({ snapshot, register }) => snapshot === undefined && register !== undefined);
  return missing.map(({ logId }) => ({
    code: 'BACKUP_MISSING',
    logId,
    message: `${repositoryUrl} holds no snapshot of the chain of log ${logId}.`,
  }));
};

const repositoryUnreachable: Check<ClusterState> = ({ observation, repositoryUrl }) =>
  observation.rejected
    .filter((one) => one.source === 'snapshot' && one.name === repositoryUrl)
    .map(({ name, problem }) =>
      reportUnreadableRepository(
        name,
        `${problem} Logs that require a snapshot before activation cannot be reconfigured until it answers.`,
      ),
    );

const repositoryReadOnly: Check<ClusterState> = ({ observation: { repository }, repositoryUrl }) =>
  repository?.readOnly === undefined
    ? []
    : {
        code: repository.isFull ? 'REPOSITORY_FULL' : 'REPOSITORY_UNREACHABLE',
        message:
          `The repository ${repositoryUrl} is readable, but rejects writes: ${repository.readOnly}. ` +
          'Until it accepts writes again, no backup is made, ' +
          'and logs that require a snapshot before activation cannot be reconfigured.',
      };

const snapshotBroken: Check<ClusterState> = ({ observation, repositoryUrl }) =>
  observation.rejected
    .filter((one) => one.source === 'snapshot' && one.name !== repositoryUrl)
    .map(({ name, problem }) => ({
      code: 'SNAPSHOT_BROKEN',
      message:
        `The newest snapshot is damaged: ${name}. ` +
        `${problem} Until an intact one is written, a recovery has less evidence.`,
    }));

const unsignedObjects: Check<ClusterState> = ({ observation, repositoryUrl = 'the repository' }) =>
  findUnsigned(
    observation.rejected.filter(({ source }) => source === 'object'),
    repositoryUrl,
  );

/**
 * Reports a log whose required repository is missing or is not the configured one. An unreachable repository
 * has its own finding, because it may be the right one and may come back. This check reports an unreachable
 * repository only if the log accepts no appends.
 */
const wrongRepository = eachLog((log, state) => {
  const { mode, repositoryId } = log.register?.snapshots ?? { mode: 'off' };
  const there = describeRepository(state, log);
  if (mode !== 'required' || repositoryId === undefined || there === undefined) return [];
  if (repositoryId === state.observation.repository?.repositoryId) return [];
  return {
    code: 'WRONG_REPOSITORY',
    message:
      `Log ${log.logId} requires snapshots in repository ${repositoryId}, but ${there}. ` +
      'Without it the log cannot be reconfigured, so the loss of a server may stop appends. ' +
      'Bring the repository back. If it is permanently lost, release the log from this requirement.',
  };
});

function describeRepository(
  { observation, repositoryUrl }: ClusterState,
  { last }: LogState,
): string | undefined {
  if (repositoryUrl === undefined) return 'no repository is configured';
  if (observation.rejected.some((one) => one.source === 'snapshot' && one.name === repositoryUrl))
    return last !== undefined && mayTakeAppends(last) ? undefined : `${repositoryUrl} cannot be read`;
  return observation.repository === undefined
    ? `there is no repository at ${repositoryUrl}`
    : `the repository at ${repositoryUrl} is a different one`;
}

export const backupChecks: readonly Check<ClusterState>[] = [
  backupBehind,
  backupMissing,
  repositoryUnreachable,
  repositoryReadOnly,
  snapshotBroken,
  unsignedObjects,
  wrongRepository,
];
