import { expect, test } from 'vitest';
import { stringify } from 'yaml';
import { z } from 'zod';
import { findSettingsToReview, HARMLESS } from '../../../../src/config/harmless.ts';
import { clusterConfigSchema } from '../../../../src/config/schema/native.ts';
import { restateConfigSchema } from '../../../../src/config/schema/restate.ts';

const under = (sections: readonly string[], names: readonly string[]) =>
  sections.flatMap((section) => names.map((name) => `${section}.${name}`));

/** The settings that an operator must always review. A new setting belongs either here or in `HARMLESS`. */
const REVIEWED = [
  ...['tokenFile', 'certFile', 'keyFile', 'playbooks', 'standby', 'localRunDir', 'nodes.configFile'],
  ...under(['metaStore', 'zookeeper'], ['certFile', 'keyFile', 'username', 'passwordFile']),
  ...under(['metaStore'], ['localRunDir', 'members.configFile', 'processControl.helperImage']),
  ...under(['metaStore.members.tls'], ['certFile', 'keyFile', 'caFile']),
  ...under(['metaStore.members.tls'], ['peerCertFile', 'peerKeyFile', 'peerCaFile']),
  ...under(
    ['processControl', 'metaStore.processControl'],
    [
      ...['status', 'stop', 'start', 'shell', 'sudo', 'context', 'kubeconfig'],
      ...under(['ssh'], ['user', 'port', 'identityFile', 'configFile']),
    ],
  ),
  ...under(['repository', 'partitionSnapshots'], ['caFile', 'credentials.envPrefix', 'credentials.profile']),
  ...under(['repository'], ['encryption.kmsKeyId']),
  ...under(['repository.keys'], ['trusted', 'file', 'recipients', 'identity']),
];

function listSettings(schema: z.core.$ZodType, path: readonly string[] = []): string[] {
  if (schema instanceof z.ZodObject)
    return Object.entries(schema.shape).flatMap(([name, inner]) => listSettings(inner, [...path, name]));
  if (schema instanceof z.ZodUnion) return schema.options.flatMap((inner) => listSettings(inner, path));
  if ('unwrap' in schema) return listSettings(schema.unwrap(), path);
  return [path.join('.')];
}

const GIVEN = { repositoryUrl: 'file:///srv/backups', endpoints: ['https://own'], directories: ['/own'] };
const review = (settings: object) => findSettingsToReview(stringify(settings), GIVEN).map(({ path }) => path);

test('every setting of the schema is classified once, and no section is harmless as a whole', () => {
  const settings = new Set([clusterConfigSchema, restateConfigSchema].flatMap((one) => listSettings(one)));
  expect([...HARMLESS.keys(), ...REVIEWED].sort()).toEqual([...settings].sort());
});

test.each([...REVIEWED, 'addedLater', 'metaStore.addedLater'])('%s needs a review', (path) => {
  const settings = path.split('.').reduceRight((value, name) => ({ [name]: value }), 'value');
  const [found, ...others] = review(settings);
  expect([`${path}.`.startsWith(`${found}.`), others]).toEqual([true, []]);
});

test.each([
  ['processControl.kind', { processControl: { kind: 'HOOKS' } }],
  ['processControl.automatic', { processControl: { kind: 'docker', automatic: 'yes' } }],
  ['processControl.portForward', { processControl: { kind: 'kubernetes', portForward: true } }],
  ['processControl.ssh', { processControl: { kind: 'docker', ssh: {} } }],
  ['nodes[1].unit', { nodes: [{ unit: 'restate' }, { unit: '-Hhost' }] }],
  ['repository.endpoint', { repository: { endpoint: 'https://own.example' } }],
  ['repository.region', { repository: { region: 'example/' } }],
  ['partitionSnapshots.endpoint', { partitionSnapshots: { endpoint: 'https://other' } }],
  ['stateDir', { stateDir: '../state' }],
  ['stateDir', { stateDir: 'backups' }],
  ['chainCacheDir', { chainCacheDir: '~' }],
  ['clusters', { clusters: { lab: { playbooks: 'own' } } }],
])('%s needs a review in %j', (path, settings) => {
  expect(review(settings)).toEqual([path]);
});

test("printed commands, and the operator's own store and directories, need no review", () => {
  const processControl = { kind: 'docker', automatic: false };
  const stores = {
    repository: { endpoint: 'https://own/' },
    partitionSnapshots: { endpoint: 'https://own' },
  };
  expect(review({ processControl, ...stores, stateDir: '/own', chainCacheDir: 'chains' })).toEqual([]);
});
