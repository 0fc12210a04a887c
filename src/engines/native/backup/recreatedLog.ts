import { refusal } from '../../../core/errors.ts';
import type { LogletId } from '../../../core/ids.ts';
import { type Chain, findSegment, registerState } from '../../../core/native/chain.ts';
import { logsText } from '../../../core/text.ts';
import type { Cluster } from '../cluster.ts';
import { eachLog } from '../manyLogs.ts';

/**
 * After a total loss, a client without the repository can create a log again under its old name. A moment or a
 * restore point with that log could outrank those of the lost one, so none is recorded.
 */

export function sharesLoglet(chain: Chain, segments: readonly { readonly logletId: LogletId }[]): boolean {
  return segments.some(({ logletId }) => findSegment(chain, logletId) !== undefined);
}

/** Whether the repository's newest chain of this name belongs to another log. */
export async function isRecreated({ snapshots }: Cluster, chain: Chain): Promise<boolean> {
  const newest = await snapshots?.newest(chain.logId);
  const saved = newest && 'document' in newest ? newest.document.chain : undefined;
  return (
    saved !== undefined && !sharesLoglet(chain, saved.segments) && registerState(chain, saved) !== 'newer'
  );
}

export async function assertNoneRecreated(cluster: Cluster, chains: readonly Chain[]): Promise<void> {
  const found = await eachLog(chains, (chain) => isRecreated(cluster, chain));
  const logs = chains.filter((_, index) => found[index]).map(({ logId }) => logId);
  if (logs.length === 0) return;
  throw refusal('E_CONTRADICTION', {
    message: `The repository has backups of an earlier ${logsText(logs)}, which the MetaStore's chains do not continue.`,
    hint: 'Run `vlog-dr assess`. The logs may have been created again after a total loss.',
  });
}
