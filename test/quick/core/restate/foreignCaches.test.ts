import { expect, test } from 'vitest';
import { PARTITIONS, SCHEMA } from '../../../../src/core/restate/values.ts';
import { encodeFlexbuffers } from '../../../../src/engines/restate/format/flexbuffers.ts';
import { emptySchema } from '../../../../src/engines/restate/format/schemaRegister.ts';
import {
  readUnrelatedDeployments,
  withoutForeignRegisters,
} from '../../../../src/engines/restate/observe/otherOwner.ts';
import { SetBackups } from '../../../../src/repository/restate/registerSets.ts';
import { MemoryRepository } from '../../../support/memory/repository.ts';
import { realClock } from '../../../support/realClock.ts';
import { FINGERPRINT, found, segment } from '../../../support/restate/evidence.ts';
import { rebuilt } from './rebuilt.ts';

const ANOTHER_CLUSTER = 'metadata of another cluster';
const withLast = (index: number) => new Map([[0, [segment(0, index, 1n)]]]);

test.each([
  ['has gone back to an earlier segment', 0, true],
  ['is at the same segment', 2, false],
  ['has a later segment', 3, false],
])('a cached chain that %s than in the backup', (_, index, isRefused) => {
  const { says } = rebuilt({
    sets: [
      found('cache', 'the cache of n1', { version: 9, chains: withLast(index) }),
      found('backup', 'backup 1', { chains: withLast(2) }),
    ],
  });
  expect(says.includes(ANOTHER_CLUSTER)).toBe(isRefused);
});

test('a rebuild refuses a cached table with another number of partitions than the backup', () => {
  const cache = found('cache', 'the cache of n1');
  const partitions = [0, 1].map((id) => ({ id, logId: id, from: BigInt(id), to: BigInt(id) }));
  const registers = new Map([...cache.registers, [PARTITIONS, { version: 2, bytes: new Uint8Array(1) }]]);
  const { says, verdict } = rebuilt({
    sets: [{ ...cache, registers, table: { version: 2, partitions } }, found('backup', 'backup 1')],
  });
  expect(says).toContain('There are 2 partitions in the cache of n1, but 1 in backup 1.');
  expect(verdict).not.toBe('proven');
});

function withDeployments(source, version: number, ids: string[]) {
  const deployments_v2 = ids.map((id) => ({ id, ty: { Http: { address: `http://${id}/` } }, services: [] }));
  const bytes = encodeFlexbuffers({ ...emptySchema(version), deployments_v2 });
  const set = found(source, source);
  return { ...set, registers: new Map([...set.registers, [SCHEMA, { version, bytes }]]) };
}

test.each([
  ['have replaced all of the backup’s', ['shop'], ['staging'], ['http://staging/']],
  ['continue the backup’s', ['shop'], ['shop', 'shop2'], undefined],
  ['are the first ones', [], ['shop'], undefined],
])('cached deployments that %s', (_, backedUp, cached, doubted) => {
  const sets = [withDeployments('cache', 5, cached), withDeployments('backup', 2, backedUp)];
  const unrelatedDeployments = readUnrelatedDeployments(sets);
  expect(unrelatedDeployments).toEqual(doubted);
  const doubt = rebuilt({ sets, unrelatedDeployments }).unknowns.find(
    ({ code }) => code === 'SERVICES_OWNER',
  );
  expect(doubt?.guessed).toBe(doubted && true);
  expect(readUnrelatedDeployments([...sets, withDeployments('store', 5, cached)])).toBeUndefined();
});

test('a backup of the caches keeps the deployments that unrelated ones have replaced', async () => {
  const backups = new SetBackups({ repository: new MemoryRepository(), clock: realClock, writtenBy: 'test' });
  const [own, next, staging] = [['shop'], ['shop', 'shop2'], ['staging']].map(
    (ids, index) => withDeployments('cache', index + 2, ids).registers,
  );
  await backups.write({ name: 'lab', fingerprint: FINGERPRINT }, own, 'store');
  const saved = async (caches) =>
    (await withoutForeignRegisters(backups, FINGERPRINT, caches)).get(SCHEMA).version;
  expect([await saved(next), await saved(staging)]).toEqual([3, 2]);
});
