import { expect, test } from 'vitest';
import { rebuildSet } from '../../../../src/core/restate/rebuild/rebuildSet.ts';
import { withholdDeployments } from '../../../../src/core/restate/rebuild/withheldDeployments.ts';
import { SCHEMA, WITHHELD_SCHEMA as WITHHELD } from '../../../../src/core/restate/values.ts';
import { decodeSet } from '../../../../src/engines/restate/format/decode.ts';
import { evidence } from '../../../support/restate/evidence.ts';
import { registersOfThree } from '../../../support/restate/standingCluster.ts';

test.each([
  ['only a backup has them', { backup: { [SCHEMA]: 4 } }, { [WITHHELD]: 4 }],
  ['a node has cached them', { backup: { [SCHEMA]: 4 }, cache: { [SCHEMA]: 4 } }, { [SCHEMA]: 4 }],
  [
    'the store has earlier ones',
    { backup: { [SCHEMA]: 4 }, store: { [SCHEMA]: 3 } },
    { [SCHEMA]: 3, [WITHHELD]: 4 },
  ],
  ['an earlier run has withheld them', { store: { [WITHHELD]: 4 } }, { [WITHHELD]: 4 }],
  [
    'an etcd survivor is given again',
    { store: { [WITHHELD]: 4 }, survivor: { [SCHEMA]: 4 } },
    { [WITHHELD]: 4 },
  ],
  ['a later backup was added', { backup: { [SCHEMA]: 5 }, store: { [WITHHELD]: 4 } }, { [WITHHELD]: 5 }],
  ['the backup was taken while they were withheld', { backup: { [WITHHELD]: 4 } }, { [WITHHELD]: 4 }],
  [
    'they have come into force since that backup',
    { backup: { [WITHHELD]: 4 }, store: { [SCHEMA]: 9 } },
    { [SCHEMA]: 9 },
  ],
])('a rebuild gives the nodes no deployments of a backup if %s', (_, sources, expected) => {
  const sets = Object.entries(sources).map(([source, versions]) => {
    const own = Object.entries(versions).map(([key, version]) => [
      key,
      { version, bytes: new Uint8Array(1) },
    ]);
    return decodeSet(
      source === 'survivor' ? 'store' : source,
      source,
      new Map([...registersOfThree(), ...own]),
    ).set;
  });
  const written = withholdDeployments(rebuildSet(evidence({ sets })).registers, sets)
    .filter(({ key }) => key.endsWith(SCHEMA))
    .map(({ key, version }) => [key, version]);
  expect(Object.fromEntries(written)).toEqual(expected);
});
