import { describe, expect, test } from 'vitest';
import { parseAccess } from '../../../src/log/serving/access.ts';

const access = parseAccess(
  `# people
  read  reader-0123456789

append,read both-roles-0123456789 billing\r
append appender-0123456789
operate operator-0123456789 alice
operate certificate:Bob Smith
monitor certificate:probe`,
);

describe('access control', () => {
  test.each([
    [undefined, 'monitor', 'unknown'],
    ['', 'monitor', 'unknown'],
    ['Bearer ', 'monitor', 'unknown'],
    ['Basic reader-0123456789', 'monitor', 'unknown'],
    ['Bearer reader-012345678', 'monitor', 'unknown'],
    ['Bearer certificate:probe', 'monitor', 'unknown'],
    ['bearer reader-0123456789', 'read', 'granted token:line 2'],
    ['Bearer reader-0123456789', 'append', 'weak token:line 2'],
    ['Bearer appender-0123456789', 'append', 'granted token:line 5'],
    ['Bearer appender-0123456789', 'monitor', 'granted token:line 5'],
    ['Bearer appender-0123456789', 'read', 'weak token:line 5'],
    ['Bearer both-roles-0123456789', 'read', 'granted token:billing'],
    ['Bearer both-roles-0123456789', 'append', 'granted token:billing'],
    ['Bearer both-roles-0123456789', 'operate', 'weak token:billing'],
    ['Bearer operator-0123456789', 'operate', 'granted token:alice'],
    ['Bearer operator-0123456789', 'read', 'granted token:alice'],
  ] as const)('"%s" for %s: %s', (authorization, role, expected) => {
    expect(said(access.check({ authorization }, role))).toBe(expected);
  });

  test('matches a certificate by its full common name', () => {
    const check = (certificate: string, role: 'monitor' | 'operate') =>
      said(access.check({ certificate }, role));
    expect(check('Bob Smith', 'operate')).toBe('granted certificate:Bob Smith');
    expect(check('Bob', 'monitor')).toBe('unknown');
    expect(check('probe', 'operate')).toBe('weak certificate:probe');
    const both = { certificate: 'probe', authorization: 'Bearer operator-0123456789' };
    expect(said(access.check(both, 'operate'))).toBe('granted token:alice');
  });
});

function said(found: ReturnType<typeof access.check>): string {
  return found.verdict === 'unknown' ? 'unknown' : `${found.verdict} ${found.who}`;
}

test.each([
  '',
  '# none',
  'read',
  'read short',
  'read certificate:',
  'read,root reader-0123456789',
  'root reader-0123456789',
  'read a-token-0123456789 and more',
])('rejects the access file "%s" without revealing its tokens', (text) => {
  expect(() => parseAccess(text)).toThrow(expect.objectContaining({ code: 'E_CONFIG' }));
  expect(() => parseAccess(text)).not.toThrow(/0123456789/);
});
