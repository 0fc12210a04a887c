import type { CommandTable } from '../../cli/app.ts';
import type { AnyConfig, Config, CredentialFiles } from '../../config/config.ts';
import type { AnyConnection } from '../../engines/clusters/connection.ts';
import type { Drivers } from '../../engines/clusters/drivers.ts';
import type { Connection } from '../../engines/native/connection.ts';
import type { PlanApp } from '../../plans/flow.ts';
import type { RunStore } from '../../runs/store.ts';
import type { Spool } from '../../system/spool.ts';

/** All the dependencies that a command can receive. */
export interface App extends PlanApp<AnyConnection>, Drivers {
  /** For commands that list or run others. */
  readonly commandTable: CommandTable<App>;
  /**
   * Like `connect`, but uses this file regardless of the command line. For clusters that vlog-dr created
   * itself.
   */
  connectTo(configFile: string, request?: { readonly create: boolean }): Promise<Connection>;
  /** Like `connect`, with a changed copy of the configuration. */
  connectWith(config: Config): Promise<Connection>;
  /** The credential files that the command line or the environment names. */
  readonly givenCredentials: CredentialFiles;
  /** The spool is discarded when the command ends. */
  openSpool(options?: { readonly memoryBytes: number }): Spool;
  /** The store of command runs. */
  runs(config: AnyConfig): RunStore;
  /**
   * The store of playbook runs. It is separate from the store of command runs, because a playbook holds that
   * store's lock while it applies a plan.
   */
  playbookRuns(config: AnyConfig): RunStore;
  /** The directory of the playbooks that come with the program. */
  readonly shippedPlaybooks: string;
  /**
   * Creates the app for a command that runs inside this one. `cleanUp` closes what the inner command opened,
   * and also runs when the outer command ends. `alone` means that the inner command runs on a cluster that
   * vlog-dr created itself, so the environment's settings do not apply.
   */
  within(
    values: Readonly<Record<string, unknown>>,
    difference: Partial<App>,
    request?: { readonly alone?: boolean },
  ): Promise<{ readonly app: App; cleanUp(): Promise<void> }>;
}
