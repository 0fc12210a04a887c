import { expect, test } from 'vitest';
import { memberFlags } from '../../../src/engines/metastore/etcd/options.ts';

test.each([
  ['etcd-0.example', '0.0.0.0'],
  ['localhost', 'localhost'],
  ['10.0.0.1', '10.0.0.1'],
  ['[::1]', '[::1]'],
])('a member that advertises %s listens on %s', (host, listens) => {
  const member = { name: 'm1', clientUrl: `http://${host}:2379`, peerUrl: `http://${host}:2380` };
  const flags = memberFlags(member, '/data').join(' ');
  expect(flags).toContain(
    `--listen-client-urls http://${listens}:2379 --advertise-client-urls ${member.clientUrl}`,
  );
  expect(flags).toContain(
    `--listen-peer-urls http://${listens}:2380 --initial-advertise-peer-urls ${member.peerUrl}`,
  );
});
