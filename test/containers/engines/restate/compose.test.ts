import { copyFile, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { ComposeProject } from '../../../support/containers/compose.ts';
import { Shop } from '../../../support/containers/shop.ts';
import { readShellBlocks } from '../../../support/manual.ts';
import { describeWith } from '../../../support/programs.ts';

const COMPOSE_FILE = new URL('../../../../deploy/compose.yaml', import.meta.url);
const PATIENCE = { timeout: 120_000, interval: 1_000 };
const [configure = '', follow = '', check = '', automate = ''] = await readShellBlocks('containers.md');

let shop: Shop;
let dr: ComposeProject;

const run = (args: string) => dr.run(`docker compose run --rm vlog-dr ${args}`);
const assess = async () => JSON.parse((await run('assess --json')).stdout);
const listProblems = async (): Promise<string[]> =>
  (await assess()).findings.flatMap(({ severity, code }) => (severity === 'info' ? [] : code));

async function runPlaybook(playbook: string, answers: object) {
  await dr.write('answers.yaml', { schemaVersion: 1, playbook, answers });
  const { code, stdout, stderr } = await run(`playbook run ${playbook} --answers answers.yaml --yes`);
  expect([0, 3], stdout + stderr).toContain(code);
  return (stdout + stderr).replace(/\s+/g, ' ');
}

/** Runs the commands after `Next:` until `assess` finds nothing. */
async function followAdvice(): Promise<string[]> {
  const followed: string[] = [];
  for (let next = (await assess()).next; next !== null; next = (await assess()).next) {
    expect(followed.length, followed.join('; ')).toBeLessThan(4);
    followed.push(next.command);
    const args = next.command.replace(/^vlog-dr /, '');
    const { code, stdout, stderr } = await run(
      /^(repair|rebuild)/.test(args) ? `${args} --apply --yes` : args,
    );
    expect(code, stdout + stderr).toBe(0);
  }
  return followed;
}

async function expectAllCopies(): Promise<void> {
  const { stdout } = await run('verify');
  expect(stdout).toContain('Checked which reachable nodes hold each record');
  expect(stdout).not.toContain('TOO FEW COPIES');
  // A node asks for new metadata only every ten seconds, and `verify` warns until it has.
  await expect.poll(async () => (await run('verify')).code, PATIENCE).toBe(0);
}

async function loseEverything(): Promise<void> {
  await shop.count();
  const countedAt = Date.now();
  await expect
    .poll(async () => (await assess()).archive.restorable.at(-1)?.until, PATIENCE)
    .toBeGreaterThan(countedAt);
  await shop.project.must('docker compose down --volumes --timeout 0 && docker compose up -d');
  await expect.poll(listProblems, PATIENCE).toContain('CLUSTER_LOST');
}

describeWith(['docker', 'minio'], 'a Restate cluster that is set up as docs/containers.md says', () => {
  beforeEach(async () => {
    shop = await Shop.create();
    dr = await ComposeProject.create('dr', shop.storeVariables);
    await shop.open();
    await copyFile(COMPOSE_FILE, join(dr.dir, 'compose.yaml'));
    await dr.must(configure);
    await dr.must(follow);
    await expect.poll(listProblems, PATIENCE).toEqual([]);
    await dr.must(check);
  });

  afterEach(async () => {
    await dr.remove();
    await shop.close();
  });

  test('is restored after the loss of all volumes, and is archived again', async () => {
    await loseEverything();
    await runPlaybook('restate-all-disks-lost', { disks: 'gone', moment: 'latest' });
    await shop.count();
    await expect.poll(listProblems, PATIENCE).toEqual([]);
  });

  test('gets the new fingerprint from assess if its configuration is read-only', async () => {
    await dr.write('compose.override.yaml', { services: { 'vlog-dr': { volumes: ['.:/etc/vlog-dr:ro'] } } });
    await loseEverything();
    const said = await runPlaybook('restate-all-disks-lost', { disks: 'gone', moment: 'latest' });
    expect(said).toContain('because vlog-dr cannot write /etc/vlog-dr/vlog-dr.yaml');
    await shop.count();

    expect(await listProblems()).toEqual(['CLUSTER_REPLACED']);
    const advice = (await run('assess')).stdout.replace(/\s+/g, ' ');
    expect(advice).not.toContain('empty directory');
    const [, fingerprint] = /set `cluster.fingerprint` to "(\d+)"/.exec(advice) ?? [];
    const config = await readFile(join(dr.dir, 'vlog-dr.yaml'), 'utf8');
    await dr.write('vlog-dr.yaml', config.replace(/(fingerprint: "?)\d+/, `$1${fingerprint}`));
    await expect.poll(listProblems, PATIENCE).toEqual([]);
  });

  test('gets its copies back when a node returns empty under its old id', async () => {
    await dr.must(automate);
    // These records have their second copy only on restate-3.
    await shop.project.must('docker compose stop restate-2');
    await shop.count();
    await shop.project.must('docker compose start restate-2');
    await expect.poll(listProblems, PATIENCE).toEqual([]);
    await shop.project.must('docker compose rm --stop --force restate-3 && docker volume rm shop_data-3');
    await shop.project.must('docker compose up -d');
    await expect.poll(listProblems, PATIENCE).toContain('STORAGE_DATA_LOSS');

    await runPlaybook('restate-logserver-lost', { back: 'gone' });
    await expectAllCopies();
    await shop.count();
  });

  test('reports the missing copies of a node that has rejoined without vlog-dr', async () => {
    await shop.project.must('docker compose stop restate-2');
    await shop.count();
    await shop.project.must('docker compose start restate-2');
    await expect.poll(listProblems, PATIENCE).toEqual([]);
    await shop.project.must('docker compose rm --stop --force restate-3 && docker volume rm shop_data-3');
    const ctl = 'docker compose exec -T restate-1 restatectl';
    await shop.project.must(`${ctl} metadata-server remove-node N3
      ${ctl} nodes set-storage-state --nodes N3 --storage-state disabled --force --yes
      ${ctl} nodes set-worker-state --nodes N3 --worker-state disabled --force --yes
      ${ctl} nodes remove --nodes N3 --yes`);
    await shop.project.must('docker compose up -d');
    await expect.poll(listProblems, PATIENCE).toEqual(['SEGMENT_UNDER_REPLICATED']);

    expect(await followAdvice()).toContain('vlog-dr repair');
    await expectAllCopies();
    await shop.count();
  });

  test('is rebuilt after most nodes have lost their metadata', async () => {
    await dr.must(automate);
    await shop.project.must(`for n in 2 3; do
      docker compose exec -T restate-$n mv /restate-data/restate-$n/replicated-metadata-server /tmp/
    done; docker compose kill restate-2 restate-3; docker compose start restate-2 restate-3`);
    await expect.poll(listProblems, PATIENCE).toContain('METASTORE_LOST');

    expect((await followAdvice())[0]).toMatch(/^vlog-dr rebuild-metastore/);
    await shop.register();
    await shop.count();
  });
});
