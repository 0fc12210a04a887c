import { expect, test } from 'vitest';
import { findUnseenRisk } from '../../../../src/engines/metastore/newCluster/hostStates.ts';

test.each([
  ['blocked', 'unknown', 'survivor', 'unread'],
  ['blocked', 'inaccessible', 'empty', 'unread'],
  ['blocked', 'none', 'survivor', undefined],
  ['blocked', 'unknown', 'running', undefined],
  ['down', 'unknown', 'survivor', undefined],
] as const)(
  'a host that is %s, with data that is %s, and the start %s has the risk %s',
  (state, kind, start, risk) => {
    expect(findUnseenRisk({ host: { state }, data: { kind } } as never, start)).toBe(risk);
  },
);
