import { rename, rm } from 'node:fs/promises';
import { isDeepStrictEqual } from 'node:util';
import { Options } from '../../../cli/options.ts';
import { initCommand } from '../../../commands/init/command.ts';
import { unconfirmedFile } from '../../../commands/init/review.ts';
import { clusterIdIn } from '../../../config/config.ts';
import { parseYaml } from '../../../config/yaml.ts';
import { ignoreDrError } from '../../../core/errors.ts';
import { cachedNodes } from '../../../engines/restate/observe/identity.ts';
import { replaceFile } from '../../../system/files.ts';
import { readText } from '../../../system/input.ts';
import { paths } from '../../sandbox/layout.ts';
import { nodeConfigPath } from '../../sandbox/restate/members.ts';
import type { Operator, RestateScenario, RestateScene } from '../scenario.ts';
import { consents, restatePointInTime } from './restate.ts';

export const restateWorstDay: RestateScenario = {
  ...restatePointInTime,
  name: 'restate-worst-day',
  title: 'Restate: every disk and the configuration are lost, and empty nodes provision themselves',
  about:
    'The nodes come back on empty disks and form a new cluster. The operator has only the address of ' +
    'the repository, recovers the configuration from it, empties the nodes, and restores the cluster.',
  playbook: 'restate-all-disks-lost',
  disaster: async (scene, operator) => {
    const { nodes, volumes, cluster, bank } = scene;
    await volumes.replace([]);
    await setAutoProvision(scene, true);
    await scene.start(...nodes);
    await bank.waitFor('the provisioning of a new cluster', async () => {
      const observed = await cluster.observe();
      return observed.every((node) => cachedNodes(node) !== undefined) || undefined;
    });
    await moveToNewMachine(scene, operator);
    return (
      'every disk deleted; the nodes formed a new cluster; ' +
      'the configuration was recovered from the repository'
    );
  },
  answers: async (scene) => {
    // The playbook asks the operator to confirm this change.
    await setAutoProvision(scene, false);
    const given = consents('empty', 'set-aside', scene.nodes);
    return { disks: 'gone', 'auto-provision': 'disabled', moment: 'latest', ...given };
  },
};

/** Changes the first node only. If several nodes provisioned themselves, they would form several clusters. */
async function setAutoProvision({ request, nodes }: RestateScene, isOn: boolean): Promise<void> {
  const file = nodeConfigPath(request.dir, nodes[0] ?? '');
  const text = await readText(file);
  await replaceFile(file, text.replace(/^auto-provision = .*$/m, `auto-provision = ${isOn}`));
}

/** Deletes the operator's configuration and journals, runs `init --from-repository`, and reviews its result. */
async function moveToNewMachine({ request }: RestateScene, { app }: Operator): Promise<void> {
  const config = await app.anyConfig();
  const file = paths.config(request.dir);
  const known = parseYaml(await readText(file));
  await rm(file);
  await rm(config.stateDir, { recursive: true, force: true });
  // A repository that the user has supplied may also hold the clusters of earlier drills.
  const clusterId = request.repository && clusterIdIn(config);
  const options = new Options<'init'>({ fromRepository: config.repository?.url, clusterId, out: file });
  // The repository is unsigned and the configuration has `localRunDir`, so `init` leaves it for a review.
  await ignoreDrError(() => initCommand(app, [], options), 'E_CONSENT_MISSING');
  const unconfirmed = unconfirmedFile(file);
  if (!isDeepStrictEqual(parseYaml(await readText(unconfirmed)), known))
    throw new Error(`${unconfirmed} differs from the configuration that the drill has backed up`);
  await rename(unconfirmed, file);
}
