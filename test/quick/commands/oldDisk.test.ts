import { expect, it } from 'vitest';
import { assess } from '../../../src/commands/assess/native.ts';
import { nextCommand } from '../../../src/core/commandLine.ts';
import type { Durability } from '../../../src/core/durability.ts';
import type { ServerId } from '../../../src/core/ids.ts';
import { observeReconfigure } from '../../../src/engines/native/reconfigure/observe.ts';
import { LOG, payloads, TestCluster, texts } from '../../support/cluster.ts';
import { operationsOn } from '../../support/recovery.ts';

/**
 * Appends five entries and restarts all servers, with one disk rolled back to its state after the second
 * entry.
 */
async function withOldDisk(durability: Durability) {
  const cluster = await TestCluster.start({ durability });
  const client = cluster.client();
  await client.append(payloads('a', 'b'));
  const segment = (await client.chain()).segments[0];
  const members = segment?.nodeset.map(({ serverId }) => serverId) ?? [];
  const victim = members.find((id) => id !== segment?.sequencer?.serverId) as ServerId;
  const { disk } = cluster.server(victim);
  const old = structuredClone({ loglets: disk.loglets, entries: disk.entries });
  await client.append(payloads('c', 'd'));
  await client.append(payloads('e'));
  for (const server of cluster.servers.values()) server.kill();
  Object.assign(disk, old);
  for (const server of cluster.servers.values()) server.restart();
  return { cluster, victim, others: members.filter((id) => id !== victim) };
}

it('names the server whose disk was rolled back, and recovers every entry once that server is stopped', async () => {
  const { cluster, victim, others } = await withOldDisk({ kind: 'all' });
  const ops = operationsOn(cluster);
  // The rollback goes unnoticed until a seal asks the servers for their tails.
  await expect(cluster.client().reconfigure()).rejects.toMatchObject({
    code: 'E_CONTRADICTION',
    message: expect.stringContaining(`Stop ${victim}, and keep its disk`),
  });
  await expect(observeReconfigure(ops, LOG, {})).rejects.toMatchObject({
    code: 'E_CONTRADICTION',
    hint: `Stop ${victim}, then run the command again.`,
  });
  const { next, findings } = await assess(ops);
  expect(next).toMatchObject({ because: 'CONTRADICTION', playbook: 'split-brain' });
  expect(findings.find(({ code }) => code === 'CONTRADICTION')?.message).toBe(
    `${victim} lacks entries 2 to 4 of segment 0. They were acknowledged, ` +
      `and ${others.join(' and ')} have them. A disk may have been restored from an older copy. ` +
      `Stop ${victim}, and keep its disk: without it the log can continue without loss.`,
  );

  cluster.server(victim).kill();
  expect((await assess(ops)).next?.command).toEqual(nextCommand('reconfigure', LOG));
  await cluster.client().reconfigure();
  expect(await texts(cluster.client())).toEqual(['a', 'b', 'c', 'd', 'e']);
  cluster.server(victim).restart();
  expect((await assess(ops)).next?.command).toEqual(nextCommand('repair'));
});
