import { requireArchive } from '../../../engines/native/cluster.ts';
import { findArchivedMoment } from '../../../repository/native/moments/moments.ts';
import { pollUntil } from '../../../system/retry.ts';
import { memberIds, paths } from '../../sandbox/layout.ts';
import { runLoad } from '../../sandbox/load.ts';
import { wipeMembers } from '../../sandbox/verbs.ts';
import { loadOptions } from '../native.ts';
import { type Operator, type Scenario, type Scene, USUAL_CLUSTER } from '../scenario.ts';

const POLL_MS = 200;
const ARCHIVE_MS = 120_000;
const UNARCHIVED_ENTRIES = 200;

/** Stops the follower of each running drill. */
const followers = new WeakMap<Scene, () => Promise<void>>();

/** Starts a follower in a process of its own, and waits for its first moment. */
async function startFollower(scene: Scene, { app }: Operator): Promise<string> {
  const { sandbox, connection } = scene.access;
  const ending = new AbortController();
  const command = ['backup', '--follow', '--no-input', '--config', paths.config(sandbox.dir)];
  const ended = app
    .runSelf(command, AbortSignal.any([app.signal, ending.signal]))
    .finally(() => ending.abort());
  const stop = async (): Promise<void> => {
    ending.abort();
    await ended;
  };
  app.defer(stop);
  followers.set(scene, stop);
  const { moment } = await pollUntil(
    app.clock,
    { forMs: ARCHIVE_MS, everyMs: POLL_MS, signal: app.signal },
    () => findArchivedMoment(requireArchive(connection.cluster)),
    (found) => found.moment !== undefined || ending.signal.aborted,
  );
  if (moment !== undefined) return 'a follower archives the entries';
  await stop();
  throw new Error(`the follower has archived no moment: ${(await ended).lastLine}`);
}

export const lostCluster: Scenario = {
  name: 'lost-cluster',
  title: 'Everything is gone but the repository',
  about:
    'All servers and the MetaStore are lost, with their disks. ' +
    'All logs are restored onto empty servers, to the last moment of the continuous archive.',
  playbook: 'all-disks-lost',
  cluster: { ...USUAL_CLUSTER, repository: 'best-effort' },
  isReplaced: true,
  prepare: startFollower,
  disaster: async (scene) => {
    const { sandbox, clock } = scene.access;
    await wipeMembers(sandbox, memberIds(sandbox), clock);
    // A follower that is stopped before the servers would archive their last entries.
    await followers.get(scene)?.();
    return 'every process killed, every disk deleted';
  },
  answers: { disks: 'restore', point: 'latest' },
  expect: { verdict: 'proven', loss: 'as stated' },
};

/** A running follower may save the very last entry, so only this variant always tests the statement of a loss. */
export const lostClusterStaleArchive: Scenario = {
  ...lostCluster,
  name: 'lost-cluster-stale-archive',
  title: 'Everything is gone, and the follower had stopped',
  about:
    'The follower stops unnoticed while appends continue, and then all disks are lost. ' +
    'The restore loses the later entries, and its plan must say so in advance.',
  prepare: async (scene, operator) => {
    await startFollower(scene, operator);
    await followers.get(scene)?.();
    const { acknowledged } = await runLoad({ ...loadOptions(scene), entries: UNARCHIVED_ENTRIES });
    return `the follower stopped, and ${acknowledged} more entries were acknowledged`;
  },
};
