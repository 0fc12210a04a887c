import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Ajv2020 } from 'ajv/dist/2020.js';
import { beforeAll, describe, expect, test } from 'vitest';
import { extractArchive } from '../../support/compat/archive.ts';
import { Build, CHECKOUT, Operator, until } from '../../support/compat/build.ts';
import { readRecord, temporaryDir } from '../../support/compat/fixtures.ts';
import * as history from '../../support/compat/history.ts';
import { parseMetrics, scrapeFollower } from '../../support/compat/surface.ts';
import { needs } from '../../support/programs.ts';

/** Checks the Restate features of release dda11f9d against real nodes. */

const RELEASE = 'dda11f9d';
const checkout = new Build(CHECKOUT);

/** The documented fields whose names have another meaning now. */
const DIFFERENT = {
  assess: /^\/(backup\/behind|logs\/\d+\/(segments|chainFrom)|logServers\/\d+\/id)$/,
  backup: /^\/registers\//,
  'backups-list': /^$^/,
  verify: /^\/problems\//,
};

const nameChains = ({ logs }) => logs.map(({ version, lastLoglet }) => `${version} ${lastLoglet}`).join();

describe.runIf(needs('etcd'))('a Restate cluster', () => {
  let build: Build;
  beforeAll(async () => {
    build = await Build.ofCommit(RELEASE);
  });

  async function start() {
    const dir = await temporaryDir();
    const [old, current] = [new Operator(build, dir), new Operator(checkout, dir)];
    await history.startRestate(old);
    return { old, current };
  }

  /** Validates against a schema of either build. `field` selects the alternative that requires that field. */
  async function validate(of: Build, name: string, document: unknown, field?: string) {
    const schema = JSON.parse((await of.must([0], ['schema', name])).stdout);
    const alternatives: { required?: string[] }[] = schema.anyOf ?? schema.allOf?.[1].anyOf ?? [];
    const wanted =
      alternatives.find(({ required }) => field !== undefined && required?.includes(field)) ?? schema;
    const check = new Ajv2020({ strict: false, validateFormats: false, allErrors: true }).compile(wanted);
    return check(document) ? [] : (check.errors ?? []);
  }

  test('prints the fields and metrics of the old release, with the same values', async () => {
    const { old, current } = await start();
    await current.run('backup');
    // The next backup may store a newer register set, so both releases assess the cluster before it.
    const [assessed, before] = await until('chains that stay unchanged', async () => {
      // Restate reconfigures its logs by itself, so the old release must see the same chains before and after.
      const first = await old.json('assess', 0, 3);
      const own = await current.json('assess', 0, 3);
      const second = await old.json('assess', 0, 3);
      return nameChains(first) === nameChains(second) && [own, second];
    });
    const lines = [
      ['assess', 'assess', 'snapshotRepository'],
      ['backup', 'backup --data --check-every 5', 'cluster'],
      ['backups-list', 'backups list --log 0', 'sets'],
      ['verify', 'verify', 'nodes'],
    ] as const;
    const printed = new Map();
    for (const [name, line, field] of lines) {
      const document = await current.json(line, 0, 3);
      const errors = await validate(build, name, document, field);
      expect(
        errors.filter(({ instancePath }) => !DIFFERENT[name].test(instancePath)),
        name,
      ).toEqual([]);
      expect(await validate(checkout, name, document), name).toEqual([]);
      printed.set(name, document);
    }
    expect(assessed).toMatchObject({
      logServers: before.logServers.map(({ name, address, storage }: Record<string, unknown>) => ({
        name,
        address,
        storage,
      })),
      logs: before.logs.map(
        ({ segments: _, chainFrom: __, atRisk: ___, ...log }: Record<string, unknown>) => log,
      ),
      backup: { last: before.backup.last },
    });
    const { nodes, partitions } = await old.json('verify', 0, 3);
    expect(printed.get('verify')).toMatchObject({ nodes, partitions });
    expect(printed.get('backups-list').sets).toMatchObject((await old.json('backups list')).sets);

    await current.run('reconfigure 0 --apply --yes');
    const { page, stdout } = await scrapeFollower(current, /register="/, '--json');
    const recorded = readRecord(RELEASE).surface.metrics.restateFollower ?? [];
    expect(parseMetrics(page)).toEqual(expect.arrayContaining(recorded));
    const events = stdout
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line));
    expect(events.map(({ event }) => event)).toEqual(expect.arrayContaining(['started', 'set', 'ended']));
    for (const event of events) {
      expect(await validate(checkout, 'backup-follow', event)).toEqual([]);
      if (event.event !== 'registers') expect(await validate(build, 'backup-follow', event)).toEqual([]);
    }
    await current.run('sandbox load --entries 5 --log 1 --size 10 --reconfigure-every 2');
  });

  test.each([
    ['rebuild-metastore', 'sandbox lose-metastore'],
    ['force-new-cluster --old-metastore-destroyed', 'sandbox lose-metastore --keep 1'],
  ])('resumes `%s` from the registers that the old tool had saved', async (command, accident) => {
    const { old, current } = await start();
    await old.run(accident);
    expect(await old.killAtRecord(`${command} --accept-unproven cluster --apply --yes`, 1, '"result"')).toBe(
      true,
    );
    const { runId } = (await current.json('runs list')).runs.at(-1);
    const result = await current.json(`runs resume ${runId}`, 0, 3);
    expect(result.keptAs).toMatch(/registers\.json$/);
    expect(result.results).toMatchObject([{ writable: true }, { writable: true }]);
    if (command.startsWith('force')) expect(result.newEtcd.survivors).toMatchObject([{ isReadable: true }]);
    await current.run('sandbox load --entries 5');
    await current.run('sandbox load --check');
  });

  async function loseTwoNodes() {
    const { current } = await start();
    await current.run('sandbox kill n2 n3');
    await until('an unsealable log', async () =>
      (await current.run('assess', 3)).stdout.includes('LOGLET_UNSEALABLE'),
    );
    return current;
  }

  test('gives up lost nodes with reconfigure --lost', async () => {
    const current = await loseTwoNodes();
    const line = 'reconfigure 0 --replication 1 --lost n2 --lost n3';
    const plan = await current.json(line, 3);
    expect(await validate(checkout, 'reconfigure', plan)).toEqual([]);
    expect(plan).toMatchObject({
      decision: 'refuse',
      forced: { lost: [{}, {}], otherLogs: [{ logId: '1' }] },
    });
    const before = await new Operator(build, current.dir).json(line, 3);
    expect([...plan.needs].sort()).toEqual([...before.needs].sort());
    expect(plan.forced.lost).toEqual(before.forced.lost);
    expect(plan.logs[0].loss.lost).toContainEqual({ from: plan.forced.tail });
    const applied = await current.json(`${line} --accept-loss 0 --accept-loss 1 --apply --yes`, 0, 3);
    expect(applied.results).toMatchObject([{ writable: true }, { writable: true }]);
    await current.run('sandbox load --entries 5');
  });

  test('gives up lost nodes with the old playbook and its answers', async () => {
    const current = await loseTwoNodes();
    await extractArchive(
      join(CHECKOUT, 'test/support/compat/releases', RELEASE, 'playbooks.br'),
      join(current.dir, 'own'),
    );
    const answers: Record<string, string> = { back: 'gone', replication: '1' };
    for (const consent of ['lost n2', 'lost n3', 'accept-loss 0', 'accept-loss 1'])
      answers[`give-up.0.${consent.replace(' ', '.')}`] = consent;
    await writeFile(
      join(current.dir, 'answers.yaml'),
      JSON.stringify({ schemaVersion: 1, playbook: 'restate-logserver-lost', answers }),
    );
    const run = 'playbook run restate-logserver-lost --playbooks DIR/own --answers DIR/answers.yaml --yes';
    const { stderr } = await current.run(run, 0, 3, 4);
    expect((await current.json('runs list')).runs, stderr).toMatchObject([{ state: 'done' }]);
    await current.run('sandbox load --entries 5');
  });
});
