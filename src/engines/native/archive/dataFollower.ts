import type { BackupFollower } from '../../common/follow/follower.ts';
import { runTogether } from '../../common/follow/loop.ts';
import type { EntryFollower } from './entryFollower.ts';

/** `backup --follow`: follows the chains and the entries. */
export function withEntries(chains: BackupFollower, entries: EntryFollower): BackupFollower {
  return {
    alarms: chains.alarms,
    status: () => {
      entries.checkLag();
      const status = chains.status();
      return { ...status, isBackedUp: status.isBackedUp && entries.hasMoment, records: entries.status };
    },
    run: (stop, checked) => {
      const check = async (): Promise<void> => {
        entries.checkLag();
        await checked?.();
      };
      return runTogether(stop, [(signal) => chains.run(signal, check), (signal) => entries.run(signal)]);
    },
  };
}
