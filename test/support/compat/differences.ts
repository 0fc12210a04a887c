/**
 * The cases in which two releases disagree, so that the current code cannot match both. The code follows the
 * later release, and CHANGELOG.md lists each difference. The compatibility tests fail on every
 * breaking change that is not listed here.
 *
 * Do not add to this list to make those tests pass. Restore the old behaviour in `src/compat/` instead.
 */

const RENAMED_CODES = [
  'E_STORE_FOREIGN',
  'BACKUP_NONE',
  'EVIDENCE',
  'FOREIGN_CLUSTER',
  'LOG_MARGIN',
  'LOG_UNSEALABLE',
  'METASTORE_SILENT',
  'NODES_SILENT',
  'NODES_WAITING',
  'SCHEMA_NONE',
  'SERVER_FOREIGN',
];

const optional = (schema: string, fields: string) =>
  fields.split(' ').map((field) => `${schema} .${field} became optional`);

/**
 * dda11f9d had one schema for each engine, and 3c403f12 has one for both. A field that is always printed for
 * one engine is therefore optional in the schema. `slow/restate.test.ts` checks the real output against the
 * old schemas.
 */
const ONE_SCHEMA_FOR_BOTH_ENGINES = [
  ...optional('assess', 'metaStore.registers partitions snapshotRepository backup.last'),
  ...optional('assess', 'logServers[].name logServers[].address logServers[].storage logServers[].remembers'),
  ...optional(
    'assess',
    'logs[].verdict logs[].lastLoglet logs[].nodeset logs[].replication logs[].responders',
  ),
  ...optional('assess', 'logs[].sealable logs[].lossesUntilUnsealable logs[].atRisk'),
  ...optional('backup', 'cluster id outcome source takenAt registers'),
  ...optional('backup-follow', 'cluster sets'),
  ...optional('backups-list', 'snapshots[].logId snapshots[].generation snapshots[].version'),
  ...optional('backups-list', 'fingerprint sets sets[].takenAt sets[].source'),
  ...optional('force-new-cluster', 'rebuild.logs[].otherSides newEtcd.survivors[].isReadable'),
  ...optional('rebuild-metastore', 'logs[].otherSides newEtcd.survivors[].isReadable'),
  ...optional('verify', 'nodes logs partitions'),
  'backup .repositoryId may now be null',
  'backup-follow .repositoryId may now be null',
];

const RESTATE_FIELDS_WITH_ANOTHER_MEANING = [
  'assess .logs[].chainFrom is no longer "store"',
  'assess .logs[].segments is no longer number',
  'assess .logs[].segments may now be array',
  'assess .backup.behind is no longer array',
  'assess .backup.behind may now be number',
  'assess .backup.behind may now be null',
  'backup .registers.* was removed',
  'backup-follow .kind is no longer "store"',
  'backup-follow .kind is no longer "repository"',
  'backup-follow .kind is no longer "cluster"',
  'backup-follow .alarms[] is no longer string',
  'backup-follow .alarms[] may now be object',
  'verify .problems[] is no longer string',
  'verify .problems[] may now be object',
  // `forced` is now printed with the rebuild plan that `--lost` runs, not with a plan for one log.
  'reconfigure .forced was removed',
  'seal .forced was removed',
];

/** Damaged entries were a list of positions and are now a list of ranges. */
const DAMAGE_AS_RANGES = [
  'repair .logs[].segments[].copies[].damaged[]',
  'GET /v1/inventory 200 application/x-ndjson .state.corrupt[]',
  ...['provision', 'activate', 'close', 'loglets/{logletId}/repair'].map(
    (call) => `POST /v1/${call} 200 application/json .corrupt[]`,
  ),
  ...['seal', 'states'].map(
    (call) => `POST /v1/${call} 200 application/json .loglets[].answer.value.corrupt[]`,
  ),
].flatMap((path) => [`${path} is no longer string`, `${path} may now be object`]);

export const DIFFERENCES: Readonly<Record<string, readonly string[]>> = {
  dda11f9d: [
    ...RENAMED_CODES,
    ...ONE_SCHEMA_FOR_BOTH_ENGINES,
    ...RESTATE_FIELDS_WITH_ANOTHER_MEANING,
    ...DAMAGE_AS_RANGES,
    'fence .servers[].state is no longer "foreign"',
    'force-new-cluster .rebuild.servers[].state is no longer "foreign"',
    'rebuild-metastore .servers[].state is no longer "foreign"',
    'playbook-show .playbook.afterwards[] may now be object',
    // This change is a correction: a lost MetaStore is not a problem with the backups. The `register` field
    // still reports both states.
    'backups-verify .logs[].problems[].kind is no longer "lost"',
    'backups-verify .logs[].problems[].kind is no longer "backwards"',
  ],
};
