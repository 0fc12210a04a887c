import type { BackupsListResult } from '../engines/common/backupReports.ts';
import type { FollowEvent } from '../engines/common/follow/status.ts';
import type { App } from '../verbs/app.ts';
import type { BackupResult } from '../verbs/backup/results.ts';
import { ignoreFlags } from './ignoredFlags.ts';
import { renameKeepPointsFor } from './renamedFlags.ts';
import { mapDocuments, type Wrapper } from './wrapper.ts';

/** The flags and JSON fields that `backup` and `backups list` had in 0.1.0. */

const FOLLOW_FLAGS = ['checkEvery', 'assessEvery', 'metricsPort', 'metricsHost', 'heartbeatUrl'] as const;

export const withEarlierBackup: Wrapper<'backup'> = (current) => async (app, args, options) => {
  const given = renameKeepPointsFor(options);
  const isFollow = given.flag('follow');
  // Ignore an invalid configuration here. The current command reports it, after checking its own flags.
  const config = await app.anyConfig().catch(() => undefined);
  if (config?.driver !== 'restate') return await current(app, args, given);
  if (isFollow) return await current(withSetEvents(app, config.cluster.name), args, given);
  const once = ignoreFlags(app, given, FOLLOW_FLAGS, 'add --follow to use them');
  return await current(mapDocuments(app, addBackupFields), args, once);
};

function addBackupFields(document: BackupResult): object {
  const { versions: _, ...fields } = document.registers ?? { versions: {} };
  return { ...fields, ...document };
}

/** Each `registers` event is followed by the same backup under its earlier name, `set`. */
function withSetEvents(app: App, cluster: string): App {
  if (!app.flags.json) return app;
  let repository = '';
  const line: App['out']['line'] = (value, text) => {
    const event = value as FollowEvent;
    if (event.event === 'started') repository = event.repository;
    const added =
      event.event === 'started' ? { cluster } : event.event === 'ended' && { sets: event.snapshots };
    app.out.line({ ...event, ...added }, text);
    if (event.event !== 'registers') return;
    const { versions, ...backup } = event;
    app.out.line(
      { ...backup, event: 'set', ok: event.source === 'store', repository, registers: versions },
      text,
    );
  };
  return { ...app, out: { ...app.out, line } };
}

export const withEarlierList: Wrapper<'backups list'> = (current) => async (app, args, options) => {
  if ((await app.anyConfig()).driver !== 'restate') return await current(app, args, options);
  const addSets = (document: BackupsListResult) => ({ ...document, sets: document.snapshots });
  const why = 'each backup of a Restate cluster holds the chains of all logs';
  return await current(mapDocuments(app, addSets), args, ignoreFlags(app, options, ['log'], why));
};
