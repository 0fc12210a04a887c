import type { CommandTable, Endpoints, Servers } from '../cli/app.ts';
import type { AnyConfig } from '../engines/config/config.ts';
import type { Connection, RestateConnection } from '../engines/connection.ts';
import type { PlanApp } from '../plans/flow.ts';
import type { RunStore } from '../plans/runs/store.ts';

/** Everything that a command can be given. Only the commands that run other commands take all of it. */
export interface App extends PlanApp, Endpoints, Servers {
  /** For commands that list or run others. */
  readonly commandTable: CommandTable<App>;
  /** As `connect`, with this file whatever the command line says: for clusters that the tool made itself. */
  connectTo(configFile: string, request?: { readonly create: boolean }): Promise<Connection>;
  connectRestateTo(configFile: string, request?: { readonly create: boolean }): Promise<RestateConnection>;
  /** Runs of playbooks: beside those of commands, which they hold the lock of while they apply. */
  playbookRuns(config: AnyConfig): RunStore;
  /** The directory of the playbooks that come with the program. */
  readonly shippedPlaybooks: string;
  /**
   * The app of a command that is run within this one. `cleanUp` undoes what it opened; also done when this one ends. `alone`: on a
   * cluster that the tool made itself, which nothing in the environment is about.
   */
  within(
    values: Readonly<Record<string, unknown>>,
    difference: Partial<App>,
    request?: { readonly alone?: boolean },
  ): Promise<{ readonly app: App; cleanUp(): Promise<void> }>;
}
