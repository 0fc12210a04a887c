import { expect, it } from 'vitest';
import { sha256 } from '../../../src/core/canonical.ts';
import { verifyAcked } from '../../../src/engines/native/verify/verifyAcked.ts';
import { LOG, payloads, TestCluster } from '../../support/cluster.ts';

it('fails with E_UNREACHABLE instead of reporting entries on unreachable servers as lost', async () => {
  const cluster = await TestCluster.start();
  const { positions } = await cluster.client().append(payloads('a', 'b'));
  const acked = ['a', 'b'].map((text, index) => ({
    position: String(positions[index]),
    sha256: sha256(text),
  }));
  const beyond = { position: '7', sha256: sha256('x') };
  const verify = () => verifyAcked(cluster.client(), LOG, [...acked, beyond]);
  expect(await verify()).toMatchObject({ checked: 3, lost: [{ position: 7n, problem: 'missing' }] });
  for (const member of await cluster.members()) member.kill();
  await expect(verify()).rejects.toMatchObject({ code: 'E_UNREACHABLE' });
});
