import { chmod, chown, stat } from 'node:fs/promises';
import { expect } from 'vitest';
import { type PoweredSite, SERVERS } from './site.ts';

export interface Recovery {
  readonly name: string;
  /** The options of the sandbox. */
  readonly flags: readonly string[];
  readonly command: string;
  cause(site: PoweredSite): Promise<void>;
  check?(site: PoweredSite): Promise<void>;
}

const SERVICE_GROUP = 65_534;

function lostMajority(product: string): Recovery {
  return {
    name: `force-new-cluster on ${product}`,
    flags: ['--metastore', product],
    command: 'force-new-cluster --old-metastore-destroyed --apply --yes',
    cause: async ({ sandbox }) => void (await sandbox.must(0, 'sandbox', 'lose-metastore', '--keep', '1')),
  };
}

export const RECOVERIES: readonly Recovery[] = [
  {
    name: 'rebuild-metastore',
    flags: ['--metastore', 'file'],
    command: 'rebuild-metastore --from-loglets --old-metastore-destroyed --apply --yes',
    cause: (site) => site.loseDisks('metastore'),
  },
  {
    name: 'restore',
    flags: ['--metastore', 'file'],
    command: 'restore --to latest --apply --yes',
    cause: async (site) => {
      await chown(site.configFile, 0, SERVICE_GROUP);
      await chmod(site.configFile, 0o640);
      await site.settle();
      await site.must('restore-point create');
      await site.loseDisks('metastore', 'state', ...SERVERS.map((id) => `data/${id}`));
    },
    // The services read the configuration through its group.
    check: async (site) =>
      expect(await stat(site.configFile)).toMatchObject({ gid: SERVICE_GROUP, mode: 0o100_640 }),
  },
  lostMajority('etcd'),
  lostMajority('zookeeper'),
];

export async function expectRecovered(site: PoweredSite, { check }: Recovery): Promise<void> {
  await site.must('reconfigure 1 --apply --yes');
  await site.expectAcknowledged();
  await check?.(site);
}
