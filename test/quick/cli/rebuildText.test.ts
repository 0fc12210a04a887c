import { expect, it } from 'vitest';
import { rebuildText } from '../../../src/commands/rebuild-metastore/native/text.ts';
import { payloads, TestCluster } from '../../support/cluster.ts';
import { operationsOn, planned } from '../../support/recovery.ts';

/** A log of twenty segments. */
async function long(): Promise<TestCluster> {
  const cluster = await TestCluster.start();
  const client = cluster.client();
  for (let segment = 0; segment < 20; segment += 1) {
    if (segment > 0) await client.reconfigure();
    await client.append(payloads(`${segment}`));
  }
  return cluster;
}

it('abridges a long chain to its ends, and says how much is left out', async () => {
  const text = rebuildText(await planned(operationsOn(await long())), true);
  expect(text).toMatch(/^ {2}0 {2}0 to 1 {2}SEALED/m);
  expect(text).toMatch(/^ {2}… 18 sealed segments, complete and proven$/m);
  expect(text).toMatch(/^ {2}19 {2}19 on {2}ACTIVE/m);
});

it('shows the possible loss, the servers to bring back and the consent flags in plain text', async () => {
  const cluster = await long();
  for (const member of await cluster.members()) member.kill();
  const text = rebuildText(await planned(operationsOn(cluster)));
  expect(text).toMatch(/^Log 1: UNPROVEN, cannot be applied in its current state$/m);
  expect(text).toMatch(/^ {2}POSSIBLY LOST: /m);
  expect(text).toMatch(/^ {2}To resolve this, bring back any of these: /m);
  expect(text).toMatch(/^ {2}Requires: .*--accept-/m);
});

it('says that entries held only by unreachable servers are lost unless the servers return', async () => {
  const cluster = await TestCluster.start({ servers: 7 });
  const client = cluster.client();
  await client.append(payloads('a', 'b'));
  for (let segment = 1; segment < 4; segment += 1) await client.reconfigure();
  for (const { serverId } of (await client.chain()).segments[0]?.nodeset ?? [])
    cluster.server(serverId).kill();
  cluster.metaStore.lose();
  const text = rebuildText(await planned(operationsOn(cluster)));
  expect(text).toMatch(/^ {2}LOST unless unreachable servers return: 0 to 2$/m);
  expect(text).not.toContain('LOST: 0 to 2');
});
