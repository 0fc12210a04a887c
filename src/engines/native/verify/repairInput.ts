import type { Span } from '../../../core/archive.ts';
import type { Chain } from '../../../core/chain.ts';
import type { LogId } from '../../../core/ids.ts';
import type { Pace } from '../../../system/pace.ts';
import type { Cluster } from '../cluster.ts';

export interface LogRepairInput {
  readonly cluster: Cluster;
  readonly chain: Chain;
  readonly pace: Pace;
  /** Called for each chunk of a restored segment that has been copied. */
  readonly onRestored?: (logId: LogId, span: Span) => void;
}
