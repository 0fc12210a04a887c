import type { RegisterValue } from '../../../src/core/registerSet.ts';
import type { Value } from '../../../src/core/restate/values.ts';
import { encodeMessage, type Field, lengthPrefixed } from '../../../src/engines/restate/format/bilrost.ts';
import { encodeFlexbuffers } from '../../../src/engines/restate/format/flexbuffers.ts';

/** One version of the registered deployments. The last deployment serves new calls. */
export interface Schema {
  readonly version: number;
  readonly deployments: readonly string[];
  /** The time that Restate states for the last deployment. Without it, the register has no usable times. */
  readonly registeredAt?: number;
}

export type Command =
  /** An invocation begins on a deployment. */
  | { readonly kind: 'pin'; readonly invocation: string; readonly deployment: string }
  | { readonly kind: 'end'; readonly invocation: string }
  /** The partition puts its message `number` into its outbox. The record does not reveal that. */
  | { readonly kind: 'send'; readonly to: number; readonly number: number }
  | { readonly kind: 'receive'; readonly from: number; readonly number: number }
  /** The partition drops its messages up to `number` from its outbox. */
  | { readonly kind: 'drop'; readonly number: number }
  | { readonly kind: 'schema'; readonly schema: Schema }
  | { readonly kind: 'rules'; readonly version: number };

const KEY_RANGE = { start: 0n, end: 1n };

function toSchemaValue({ version, deployments, registeredAt = 1 }: Schema): Value {
  return {
    version: BigInt(version),
    subscriptions: [],
    deployments_v2: deployments.map((id, index) => ({
      id,
      created_at: BigInt(index === deployments.length - 1 ? registeredAt : 1),
      ty: { Http: { address: `http://${id}/` } },
      services: [{ name: 'shop', revision: BigInt(index + 1) }],
    })),
  };
}

export function encodeSchemaRegister(schema: Schema): RegisterValue {
  return { version: schema.version, bytes: encodeFlexbuffers(toSchemaValue(schema)) };
}

function encodeRuleBook(version: number): Uint8Array {
  const rule = encodeMessage([[1, version]]);
  const rules = Buffer.concat([lengthPrefixed(Buffer.from(`scope${version}/*`)), lengthPrefixed(rule)]);
  return encodeMessage([
    [1, version],
    [2, rules],
  ]);
}

export function encodeRulesRegister(version: number): RegisterValue {
  return { version, bytes: new Uint8Array(Buffer.concat([Uint8Array.of(6), encodeRuleBook(version)])) };
}

/** The name and the number of a command, and its content in FlexBuffers or in bilrost. */
function describe(command: Command): readonly [string, number, Value] {
  switch (command.kind) {
    case 'pin': {
      const kind = { PinnedDeployment: { deployment_id: command.deployment } };
      return ['InvokerEffect', 14, { invocation_id: command.invocation, kind }];
    }
    case 'end':
      return ['InvokerEffect', 14, { invocation_id: command.invocation, kind: 'End' }];
    case 'schema':
      return ['UpsertSchema', 20, { partition_key_range: KEY_RANGE, schema: toSchemaValue(command.schema) }];
    case 'rules':
      return ['UpsertRuleBook', 21, encodeMessage([[1, encodeRuleBook(command.version)]])];
    case 'drop':
      return ['TruncateOutbox', 9, encodeMessage([[1, command.number]])];
    default:
      return ['Invoke', 8, {}];
  }
}

/** Encodes a record as Restate 1.7 or 1.8 does. */
export function encodeCommand(command: Command, release: '1.7' | '1.8'): Uint8Array {
  const [name, number, content] = describe(command);
  if (release === '1.7') {
    const dedup =
      command.kind === 'receive'
        ? {
            producer_id: { Partition: BigInt(command.from) },
            sequence_number: { Sn: BigInt(command.number) },
          }
        : null;
    const wrapped = command.kind === 'rules' ? { command: content } : content;
    const value = command.kind === 'drop' ? BigInt(command.number) : wrapped;
    return encodeFlexbuffers({ header: { dest: { Processor: { dedup } } }, command: { [name]: value } });
  }
  const header: Field[] = [
    [2, { fixed32: number }],
    [3, { fixed32: content instanceof Uint8Array ? 6 : 2 }],
  ];
  if (command.kind === 'receive') {
    const from = encodeMessage([
      [0, command.from],
      [1, command.number],
    ]);
    header.unshift([1, encodeMessage([[2, from]])]);
  }
  const payload = content instanceof Uint8Array ? content : encodeFlexbuffers(content).subarray(1);
  return Buffer.concat([Uint8Array.of(7), lengthPrefixed(encodeMessage(header)), payload]);
}
