import { z } from 'zod';
import { DrError, NOTHING_WRITTEN } from '../../../core/errors.ts';
import type { LogId } from '../../../core/ids.ts';
import { type Chain, type RegisterState, registerState } from '../../../core/native/chain.ts';
import { describeRef, type SnapshotItem } from '../../../repository/native/snapshots/read.ts';
import type { BackedUpCluster } from '../cluster.ts';
import { eachLog } from '../manyLogs.ts';
import { ownRepository, toRequirement } from '../observe/ownRepository.ts';
import { PastVersions, saveBeside, versionsInHistory } from './versions.ts';

export const chainsBackupSchema = z.object({
  ok: z.boolean(),
  repository: z.string(),
  /** `null` for Restate, where nothing depends on the repository's identity. */
  repositoryId: z.string().nullable(),
  logs: z.array(
    z.object({
      logId: z.string(),
      /** `refused`: nothing was written for this log, and `problem` says why. */
      outcome: z.enum(['written', 'there', 'refused']),
      version: z.number(),
      /** The lower versions that were missing and have now been written. */
      added: z.array(z.number()),
      /** The lower versions that are no longer available. */
      gaps: z.array(z.number()),
      problem: z.object({ code: z.string(), message: z.string() }).exactOptional(),
    }),
  ),
  config: z.enum(['saved', 'there', 'none']),
});
type ChainsBackup = z.output<typeof chainsBackupSchema>;

interface BackupOptions {
  /** The logs to back up. Defaults to every log that the MetaStore or the repository knows. */
  readonly logs?: readonly LogId[];
  /** The text of the cluster's configuration, to save with the chains. */
  readonly config?: string;
}

/**
 * Snapshots every chain, preceded by its lower versions that the MetaStore or the LogServers can still
 * supply. All logs are checked first: if the MetaStore has lost one or has an older version, this throws
 * `E_METASTORE_LOST` and writes nothing.
 */
export async function backupNow(deps: BackedUpCluster, options: BackupOptions = {}): Promise<ChainsBackup> {
  const { snapshots } = deps;
  const asked = options.logs;
  const found = await readRegisters(deps, asked ?? (await knownLogs(deps)), asked !== undefined);
  const repositoryId = await ownRepository(
    snapshots,
    found.flatMap(({ chain }) => toRequirement(chain)),
  );
  const logs = await eachLog(found, (log) => backupLog(deps, log));
  return {
    ok: logs.every(({ outcome }) => outcome !== 'refused'),
    repository: snapshots.repository.url,
    repositoryId,
    logs,
    config: options.config === undefined ? 'none' : await snapshots.saveConfig(options.config),
  };
}

async function knownLogs({ metaStore, snapshots }: BackedUpCluster): Promise<LogId[]> {
  const known = new Set(await metaStore.list());
  for await (const logId of snapshots.listLogs()) known.add(logId);
  return [...known].sort();
}

/** A register, and the newest snapshot of its log, which was read after it. */
interface FoundLog {
  readonly chain: Chain;
  readonly newest: SnapshotItem | undefined;
}

async function readRegisters(
  deps: BackedUpCluster,
  logs: readonly LogId[],
  isAsked: boolean,
): Promise<FoundLog[]> {
  const registered: FoundLog[] = [];
  const lost: string[] = [];
  const found = await eachLog(logs, async (logId) => {
    const chain = await deps.metaStore.get(logId);
    return { logId, chain, newest: await deps.snapshots.newest(logId) };
  });
  for (const { logId, chain, newest } of found) {
    if (chain !== undefined) registered.push({ chain, newest });
    if (chain === undefined && newest === undefined && isAsked)
      throw new DrError('E_UNKNOWN_LOG', {
        message: `Log ${logId} does not exist in the MetaStore or in the repository.`,
        effect: NOTHING_WRITTEN,
      });
    if (newest !== undefined && 'problem' in newest && chain === undefined)
      lost.push(`Log ${logId}: the register is empty, and the repository has a damaged snapshot of it.`);
    if (newest === undefined || 'problem' in newest) continue;
    const message = describeLoss(registerState(chain, newest.document.chain), describeRef(newest.ref), chain);
    if (message !== undefined) lost.push(message);
  }
  if (lost.length > 0)
    throw new DrError('E_METASTORE_LOST', {
      message:
        'The MetaStore is older than the repository. ' +
        `${lost.join(' ')} Nothing was written; the snapshots are untouched.`,
      context: { logs: lost },
    });
  return registered;
}

function describeLoss(state: RegisterState, newest: string, chain: Chain | undefined): string | undefined {
  if (state === 'lost') return `The register is empty, and the repository has ${newest}.`;
  if (state === 'older')
    return `The register is at version ${chain?.version}, and the repository has ${newest}.`;
  return undefined;
}

/** A problem with one log does not prevent the backup of the others. */
async function backupLog(
  deps: BackedUpCluster,
  { chain, newest }: FoundLog,
): Promise<ChainsBackup['logs'][number]> {
  const { logId, version } = chain;
  const saved = newest && 'document' in newest ? newest.document : undefined;
  try {
    if (registerState(chain, saved?.chain) === 'diverged')
      throw new DrError('E_CONTRADICTION', { message: await saveBeside(deps.snapshots, chain) });
    const past = new PastVersions({
      above: chain,
      below: async () => saved?.chain,
      history: versionsInHistory(deps, chain),
      logServers: deps.logServers ?? new Map(),
    });
    const options = { lower: past.at, fillGaps: true, newest };
    const { outcome, added, gaps } = await deps.snapshots.ensureSnapshot(chain, options);
    const isWritten = outcome === 'written';
    return { logId, version, outcome: isWritten ? 'written' : 'there', added: [...added], gaps: [...gaps] };
  } catch (error) {
    if (!(error instanceof DrError)) throw error;
    const problem = { code: error.code, message: error.message };
    return { logId, version, outcome: 'refused', added: [], gaps: [], problem };
  }
}
