import type { Span } from '../../../core/archive.ts';
import type { LogId } from '../../../core/ids.ts';
import type { Chain } from '../../../core/native/chain.ts';
import type { Pace } from '../../../system/pace.ts';
import type { SendWindow } from '../../../system/sendWindow.ts';
import type { Cluster } from '../cluster.ts';

export interface LogRepairInput {
  readonly cluster: Cluster;
  readonly chain: Chain;
  /** These two are shared by all logs of a run. */
  readonly pace: Pace;
  readonly window: SendWindow;
  /** Called for each chunk of a restored segment that has been copied. */
  readonly onRestored?: (logId: LogId, span: Span) => void;
}
