import { execFileSync } from 'node:child_process';
import { expect, test } from 'vitest';
import { revealMovedVoters } from '../../../../src/engines/metastore/hosts/voterHosts.ts';

test.each([
  ['are the members', { a: '127.0.1.1', b: '10.0.0.2', c: '10.0.0.3' }, 'c'],
  ['include another host', { a: '127.0.1.1', b: '10.0.0.2', c: '10.0.0.9' }, '10.0.0.9'],
  ['are on a network of their own', { a: '10.1.0.1', b: '10.1.0.2', c: '10.1.0.3' }, 'c'],
  ['cannot all be resolved', { b: '10.0.0.2' }, 'c'],
])("ZooKeeper's names that %s", async (_, addresses, third) => {
  const cases = Object.entries(addresses).map(([name, ip]) => `${name}) echo ${ip} STREAM $2;;`);
  const runScript = async (script: string) =>
    execFileSync('sh', ['-c', `getent() { case $2 in ${cases.join(' ')} esac; }; ${script}`]).toString();
  const voters = ['a', 'b', 'c'].map((address, at) => ({ name: `server.${at + 1}`, address }));
  const hosts = ['10.0.0.1', '10.0.0.2', '10.0.0.3'];
  const revealed = await revealMovedVoters(voters, { hosts, ownId: 1 }, runScript);
  expect(revealed.map(({ address }) => address)).toEqual(['a', 'b', third]);
});
