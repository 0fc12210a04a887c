import { expect, onTestFinished, test } from 'vitest';
import { makeLogletId } from '../../../../src/core/restate/logs/loglets.ts';
import { CHAINS, SCHEMA } from '../../../../src/core/restate/values.ts';
import { decodeSet } from '../../../../src/engines/restate/format/decode.ts';
import { encodeChains } from '../../../../src/engines/restate/format/encode.ts';
import { SERVICE_CODECS } from '../../../../src/engines/restate/format/schemaRegister.ts';
import { RestateSandbox } from '../../../support/restate.ts';

/** Lets the running nodes read a later version of a register from their emptied store, and empties it again. */
async function adopt(sandbox: RestateSandbox, key: string, version: number, bytes: Uint8Array) {
  const { cli, cluster } = sandbox;
  await cli.must(0, 'sandbox', 'lose-metastore');
  await cluster.registers.compareAndSet(key, undefined, { version, bytes });
  const listCached = async () =>
    (await cluster.observe()).map(({ answer }) => answer.ident.versions.get(key));
  await expect.poll(listCached).toEqual(sandbox.names.map(() => version));
  await cli.must(0, 'sandbox', 'lose-metastore');
}

test('without a backup, a rebuild does not trust what the nodes have read from another cluster', async () => {
  const sandbox = await RestateSandbox.up('etcd');
  onTestFinished(() => sandbox.down());
  await sandbox.settled();
  const { registers, chains } = decodeSet(
    'store',
    'the store',
    await sandbox.cluster.registers.readAll(),
  ).set;
  const rebuild = async () => {
    const { stdout, stderr } = await sandbox.cli.must(
      4,
      'rebuild-metastore',
      '--from-loglets',
      '--apply',
      '--yes',
    );
    return (stdout + stderr).replaceAll(/\s+/g, ' ');
  };

  const { decode, encode } = SERVICE_CODECS[SCHEMA];
  const schema = decode(registers.get(SCHEMA).bytes);
  const [own] = schema.deployments_v2;
  const other = {
    ...own,
    id: `${own.id.slice(0, 12)}${own.id[12] === 'a' ? 'b' : 'a'}${own.id.slice(13)}`,
    ty: { Http: { ...own.ty.Http, address: 'http://127.0.0.1:9/' } },
  };
  const version = Number(schema.version) + 2;
  await adopt(
    sandbox,
    SCHEMA,
    version,
    encode({ ...schema, version: BigInt(version), deployments_v2: [other] }),
  );
  expect(await rebuild()).toContain('Nothing links the deployments at http://127.0.0.1:9/');

  const logs = new Map(
    [...chains.logs].map(([logId, segments]) => {
      const index = segments.at(-1).index + 2;
      return [logId, [{ ...segments.at(-1), index, base: 1n, logletId: makeLogletId(logId, index) }]];
    }),
  );
  await adopt(
    sandbox,
    CHAINS,
    chains.version + 5,
    encodeChains({ ...chains, version: chains.version + 5, logs }),
  );
  expect(await rebuild()).toMatch(/CONTRADICTION.*no log-server has sealed that segment/);
});
