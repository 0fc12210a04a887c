import { readFileSync } from 'node:fs';
import fc from 'fast-check';
import { decompress } from 'fzstd';
import { describe, expect, test } from 'vitest';
import { describeServices } from '../../../../src/core/restate/application/services.ts';
import { RULES, SCHEMA } from '../../../../src/core/restate/values.ts';
import { decodeRecord } from '../../../../src/engines/restate/format/envelope.ts';
import {
  decodeValue,
  encodeFlexbuffers,
  formatJson,
} from '../../../../src/engines/restate/format/flexbuffers.ts';
import { listDeployments, listRulePatterns } from '../../../../src/engines/restate/format/services.ts';
import { ServiceLedger } from '../../../../src/engines/restate/moments/serviceLedger.ts';
import {
  type Command,
  encodeCommand,
  encodeSchemaRegister,
} from '../../../simulation/restateArchive/formats.ts';

/** Records of real nodes, and the registers that the metadata store held at the same time. */
const RECORDED: Record<string, Record<string, string>> = JSON.parse(
  readFileSync(new URL('../../../support/restate/recordedServices.json', import.meta.url), 'utf8'),
);

describe.each(Object.entries(RECORDED))('the records of Restate %s', (_, recorded) => {
  const bytes = (name: string): Buffer => Buffer.from(recorded[name] ?? '', 'base64');
  const readRegister = (name: string) => {
    const { register } = decodeRecord(bytes(name)) ?? {};
    if (register === undefined) throw new Error(`${name} has no register`);
    return register;
  };

  test('give the register with the deployments', () => {
    const { key, value } = readRegister('upsertSchema');
    const read = (register: Uint8Array): string => {
      if (register[0] === 8) return Buffer.from(decompress(register.subarray(1))).toString('hex');
      const decoded = decodeValue(register);
      // A leader logs the register as it has decoded it, which drops a JSON schema that is `null`.
      return decoded.ok
        ? formatJson(decoded.value).replaceAll(',"json_schema":null', '')
        : expect.unreachable();
    };
    expect([key, value.version, read(value.bytes)]).toEqual([SCHEMA, 2, read(bytes('schemaRegister'))]);
  });

  test('pin an invocation to a deployment that the register lists, and end it', () => {
    const { pin } = decodeRecord(bytes('pin')) ?? {};
    const services = expect.arrayContaining(['cnt', 'pay'].map((name) => ({ name, revision: 1 })));
    expect(listDeployments(readRegister('upsertSchema').value)).toEqual([
      { id: pin?.deployment, address: 'http://127.0.0.1:42099/', services },
    ]);
    expect(decodeRecord(bytes('end'))?.ended).toMatch(/^inv_/);
  });

  test('give the register with the rules', () => {
    const rules = readRegister('upsertRules');
    expect(rules).toEqual({ key: RULES, value: { version: 1, bytes: bytes('rulesRegister') } });
    expect(listRulePatterns(rules.value)).toEqual(['acme/*']);
  });

  test('are decoded without throwing when they are damaged', () => {
    const names = fc.constantFrom('upsertSchema', 'upsertRules');
    fc.assert(
      fc.property(names, fc.nat(), fc.nat(255), (name, position, byte) => {
        const record = bytes(name);
        expect(() => decodeRecord(record.with(position % record.length, byte))).not.toThrow();
      }),
      { numRuns: 50, seed: 1 },
    );
  });
});

test('the address of a deployment is listed without credentials', () => {
  const deployment = { id: 'dp_1', ty: { Http: { address: 'https://me:secret@host/path?token=secret' } } };
  const bytes = encodeFlexbuffers({ version: 1n, deployments_v2: [deployment] });
  expect(listDeployments({ version: 1, bytes })?.[0]?.address).toBe('https://host/path');
});

test('the plan names a removed deployment only if an unfinished invocation is pinned to it', () => {
  const schema = { version: 1, deployments: ['dp_a', 'dp_b', 'dp_c'] };
  const ledger = new ServiceLedger(new Map([[SCHEMA, encodeSchemaRegister(schema)]]));
  const commands: Command[] = [
    { kind: 'pin', invocation: 'ends', deployment: 'dp_a' },
    { kind: 'pin', invocation: 'waits', deployment: 'dp_b' },
    { kind: 'end', invocation: 'ends' },
    { kind: 'schema', schema: { version: 2, deployments: ['dp_c'] } },
  ];
  for (const [index, command] of commands.entries())
    ledger.add(
      { logId: 0, lsn: BigInt(index + 1), createdAt: 0 },
      decodeRecord(encodeCommand(command, '1.8')),
    );
  const ends = new Map([[0, 5n]]);
  expect(ledger.findUnexplainedPin(ends)).toBeUndefined();
  expect(describeServices(ledger.findInForce(ends).services)).toEqual([
    'Deployments at that moment:',
    '  dp_c at http://dp_c/: new calls of shop',
    expect.stringMatching(/had been removed .*: dp_b\.$/),
  ]);
  expect(ledger.findInForce(new Map([[0, 4n]])).services.removed).toEqual([]);
});
