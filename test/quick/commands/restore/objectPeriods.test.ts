import { describe, expect, test } from 'vitest';
import {
  listUndecided,
  parseDeployments,
  resolvePeriods,
} from '../../../../src/commands/shared/objectPeriods.ts';
import { listPeriods } from '../../../../src/core/restate/objects/deploymentPeriods.ts';
import { matchesCriteria, mayBeDamage } from '../../../../src/core/restate/objects/stateRepair.ts';
import { readRegistrations } from '../../../../src/engines/restate/format/registrations.ts';
import { decodeSchema, encodeSchema } from '../../../../src/engines/restate/format/schemaRegister.ts';
import recorded from '../../../support/restate/recordedServices.json' with { type: 'json' };

/** Version 3 changed another deployment, and version 4 went back to the first address. */
const registry = ['a', 'b', 'b', 'a'].map((address, index) => ({
  version: index + 1,
  at: index + 1,
  registrations: new Map([['dp', { address, digest: address }]]),
}));
const resolve = (...values: string[]) =>
  resolvePeriods({ handlers: [], ...parseDeployments(values) }, { registry, replayed: new Map() });

test('the operator must choose among the periods of a deployment', () => {
  expect(resolve('dp').periods.map(({ name }) => name)).toEqual(['dp@1', 'dp@2', 'dp@4']);
  expect(listUndecided(resolve('dp').periods)).toEqual(['dp']);
  expect(listUndecided(resolve('dp', 'dp@2').periods)).toEqual([]);
});

test.each(['dp@3', 'dp@', 'dp@x', 'other@1'])('%s is a usage error', (value) => {
  expect(() => resolve(value)).toThrow(expect.objectContaining({ code: 'E_USAGE' }));
});

test('a version in an unknown format begins a period', () => {
  expect(listPeriods([registry[0], { version: 2, at: 2, registrations: undefined }], 'dp')).toHaveLength(2);
});

test.each([
  ['dp@2', 2, 3, 'damage'],
  ['dp@2', 1, 1, 'no damage'],
  ['dp@2', 4, 4, 'no damage'],
  ['dp@2', 1, 2, 'doubtful'],
  ['dp@2', 3, 4, 'doubtful'],
  ['dp@2,4', 3, 4, 'damage'],
  ['dp@1,4', 1, 4, 'doubtful'],
])('with %s, a call that started in version %i and wrote in %i is %s', (value, started, wrote, verdict) => {
  const { criteria } = resolve(value);
  const change = {
    at: 0,
    registryVersion: wrote,
    call: { deployment: 'dp', started: { registryVersion: started } },
  };
  expect([mayBeDamage(change, criteria), matchesCriteria(change, criteria)]).toEqual([
    verdict !== 'no damage',
    verdict === 'damage',
  ]);
});

describe.each(Object.entries(recorded))('a registration of Restate %s', (_, { schemaRegister }) => {
  const schema = decodeSchema(Buffer.from(schemaRegister, 'base64'));
  const [entry] = schema.deployments_v2;
  const read = (changed = {}) =>
    readRegistrations({
      version: 1,
      bytes: encodeSchema({ ...schema, deployments_v2: [{ ...entry, ...changed }] }),
    });

  test('does not depend on the order of its services', () => {
    expect(read({ services: entry.services.toReversed() })).toEqual(read());
  });

  test.each([
    ['created_at', 1n],
    ['sdk_version', 'other'],
    ['services', entry.services.slice(1)],
    ['ty', { Http: { ...entry.ty.Http, address: `${entry.ty.Http.address}?release=2` } }],
    ['delivery_options', { additional_headers: { 'x-release': Buffer.from('2') } }],
  ])('changes with %s', (field, value) => expect(read({ [field]: value })).not.toEqual(read()));
});
