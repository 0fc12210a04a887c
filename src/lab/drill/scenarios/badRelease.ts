import { openSandbox, urlOf } from '../../sandbox/layout.ts';
import { query } from '../../sandbox/restate/http.ts';
import type { RestateScenario, RestateScene } from '../scenario.ts';
import { onCluster } from './restate.ts';

const COUNTERS = Array.from({ length: 20 }, (_, index) => `r${index}`);
const START = 3;
const DAMAGED = COUNTERS.slice(0, 8);
/**
 * These get one more addition after the fix. The first two were damaged, so restoring them would lose that
 * addition.
 */
const USED_AGAIN = COUNTERS.slice(6, 12);
const POINT = 'before-release';

export const restateBadRelease: RestateScenario = {
  ...onCluster('builtin', 'stale'),
  name: 'restate-bad-release',
  title: 'Restate: a bad release has damaged some objects',
  about:
    'A release resets some counters, and is then replaced. ' +
    'The damaged counters are put back while payments continue, except for those that were used again.',
  playbook: 'restate-bad-release',
  prepare: async (scene, { runner }) => {
    for (let round = 0; round < START; round += 1) await addTo(scene, COUNTERS);
    await runner.run(['restore-point', 'create', '--name', POINT]);
    return `${COUNTERS.length} counters, and the restore point ${POINT}`;
  },
  disaster: async (scene) => {
    await deploy(scene, 'counter-bad');
    await addTo(scene, DAMAGED);
    await deploy(scene, 'counter-fixed');
    await addTo(scene, USED_AGAIN);
    return `a release reset ${DAMAGED.length} counters, and was replaced`;
  },
  answers: async ({ bank }) => {
    const sql = "SELECT id FROM sys_deployment WHERE endpoint LIKE '%/counter-bad%'";
    const [{ id = '' } = {}] = await query<{ id: string }>(bank.admin, sql);
    return { release: 'stopped', service: 'counter', moment: POINT, cause: 'deployment', deployment: id };
  },
  afterwards: async ({ bank }) => {
    for (const key of COUNTERS) {
      const count = await bank.ingress.require<number>({ path: `/counter/${key}/get` });
      const expected = USED_AGAIN.includes(key) ? (DAMAGED.includes(key) ? 1 : START) + 1 : START;
      if (count !== expected) throw new Error(`counter ${key} is ${count}, but should be ${expected}`);
    }
    const restored = DAMAGED.filter((key) => !USED_AGAIN.includes(key));
    return `${restored.length} counters are back, and no later addition was lost`;
  },
};

async function addTo({ bank, app }: RestateScene, keys: readonly string[]): Promise<void> {
  const idempotencyKey = app.random.uuid();
  await Promise.all(keys.map((key) => bank.ingress.require({ path: `/counter/${key}/add`, idempotencyKey })));
}

/** Registers a release of the counters, and waits until it serves all of them. */
async function deploy(
  { bank, request }: RestateScene,
  release: 'counter-bad' | 'counter-fixed',
): Promise<void> {
  const { state } = await openSandbox(request.dir);
  const uri = `${urlOf(state.restate?.counters.port ?? 0)}/${release}`;
  await bank.admin.require({ path: '/deployments', body: { uri, force: true } });
  await bank.waitFor(`the release ${release}`, async () => {
    const answers = await Promise.all(
      COUNTERS.map((key) => bank.ingress.require({ path: `/counter/${key}/isBad` })),
    );
    return answers.every((isBad) => isBad === (release === 'counter-bad')) || undefined;
  });
}
