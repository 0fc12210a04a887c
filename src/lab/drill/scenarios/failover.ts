import { ignorePortError } from '../../../core/errors.ts';
import { readState } from '../../../engines/restate/standby/state.ts';
import { BIN } from '../../../system/machine.ts';
import { pollUntil } from '../../../system/retry.ts';
import { openSandbox, paths, type Sandbox } from '../../sandbox/layout.ts';
import { killProcess, startProcess } from '../../sandbox/processes.ts';
import { restateSandbox } from '../../sandbox/restate/members.ts';
import { createSecondSite } from '../../sandbox/restate/secondSite.ts';
import { startMembers } from '../../sandbox/verbs.ts';
import type { RestateScenario, RestateScene } from '../scenario.ts';
import { onCluster } from './restate.ts';

const FOLLOWER = 'follower';

export const restateFailover: RestateScenario = {
  ...onCluster('builtin', 'stale'),
  name: 'restate-failover',
  title: 'Restate: production is lost, and a warm standby takes over',
  about:
    'Three more nodes follow the archive while calls continue. Production and its follower are then ' +
    'killed, and the standby is promoted.',
  playbook: 'restate-failover',
  prepare: async (scene) => {
    const { app, request } = scene;
    const { clock, signal } = app;
    const production = await openSandbox(request.dir);
    const site = await createSecondSite(production, paths.standby(request.dir));
    await startFollower(scene, production, ['backup', '--follow']);
    await startMembers(
      restateSandbox(site, clock),
      site.state.logServers.map(({ id }) => id),
    );
    await startFollower(scene, site, ['standby', 'follow']);
    const { cluster } = await app.connectRestateTo(paths.config(site.dir));
    let seededAt: number | undefined;
    const hasCaughtUp = await pollUntil(clock, { forMs: 180_000, everyMs: 250, signal }, async () => {
      const state = await ignorePortError(() => readState(cluster));
      if (state?.phase !== 'following') return false;
      seededAt ??= clock.now();
      return state.cut.at >= seededAt;
    });
    if (!hasCaughtUp)
      throw new Error(`the standby did not catch up; see ${paths.output(site.dir, FOLLOWER)}`);
    return 'a standby of three nodes follows the archive';
  },
  disaster: async ({ app, request, nodes, kill, moveTo }) => {
    await Promise.all([killProcess(await openSandbox(request.dir), FOLLOWER, app.clock), kill(...nodes)]);
    await moveTo(paths.standby(request.dir));
    return 'every node of production and its follower killed';
  },
  answers: { production: 'lost' },
  expect: { verdict: 'proven', loss: 'as stated' },
};

async function startFollower(
  { app }: RestateScene,
  sandbox: Sandbox,
  command: readonly string[],
): Promise<void> {
  // The operator's own settings must not point a drill at a real repository.
  const env = Object.fromEntries(
    Object.entries(process.env).filter(([name]) => !name.startsWith('VLOG_DR_')),
  );
  await startProcess({ sandbox, clock: app.clock }, FOLLOWER, {
    args: [BIN, ...command, '--config', paths.config(sandbox.dir)],
    program: { path: process.execPath, env },
    ready: async () => true,
  });
}
