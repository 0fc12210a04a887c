import { decompress } from 'fzstd';
import type { RegisterValue } from '../../../core/registerSet.ts';
import { formatDeploymentId } from '../../../core/restate/application/invocationId.ts';
import type { Value } from '../../../core/restate/values.ts';
import { Message, readMap, toText } from './bilrost.ts';
import { decodeValue, encodeFlexbuffers, listOf, recordIn } from './flexbuffers.ts';

/**
 * The register with the deployments and services, and the one with the rules. A partition's leader writes
 * each new version of them into its log, so the logs show which version was in force at any cut.
 */

export interface Deployment {
  readonly id: string;
  /** The URL without credentials and query, or the ARN of a Lambda function. */
  readonly address: string;
  /** New calls of a service go to the deployment with its highest revision. */
  readonly services: readonly { readonly name: string; readonly revision: number }[];
}

const BILROST = 6;
/** Restate 1.8 can store the deployments in bilrost, compressed with Zstandard. */
export const COMPRESSED_BILROST = 8;

/**
 * Builds the register from an `UpsertSchema` command in FlexBuffers. Throws `RangeError` if it has no
 * version.
 */
export function toSchemaRegister(command: Value | undefined): RegisterValue {
  const schema = recordIn(recordIn(command).schema);
  if (typeof schema.version !== 'bigint') throw new RangeError('the deployments have no version');
  return { version: Number(schema.version), bytes: encodeFlexbuffers(schema) };
}

/** Like `toSchemaRegister`, for a command in compressed bilrost. */
export function toCompressedSchemaRegister(command: Uint8Array): RegisterValue {
  const schema = new Message(inflate(command)).bytes(2);
  const bytes = Buffer.concat([Uint8Array.of(COMPRESSED_BILROST), frameUncompressed(schema)]);
  return { version: Number(new Message(schema).number(1)), bytes };
}

/** Builds the register from an `UpsertRuleBook` command. */
export function toRulesRegister(command: Uint8Array): RegisterValue {
  const book = new Message(command).bytes(1);
  return {
    version: Number(new Message(book).number(1)),
    bytes: Buffer.concat([Uint8Array.of(BILROST), book]),
  };
}

/** Returns `undefined` if the register is in an unknown format. */
export function listDeployments({ bytes }: RegisterValue): Deployment[] | undefined {
  if (bytes[0] === COMPRESSED_BILROST) return orUndefined(() => listCompressed(inflate(bytes.subarray(1))));
  const decoded = decodeValue(bytes);
  const entries = decoded.ok ? recordIn(decoded.value).deployments_v2 : undefined;
  if (!Array.isArray(entries)) return undefined;
  return listOf(entries).map((entry) => {
    const { id, ty, services } = recordIn(entry);
    const { address, arn } = recordIn(Object.values(recordIn(ty))[0]);
    return {
      id: String(id),
      address: withoutSecrets(String(address ?? arn ?? '')),
      services: listOf(services)
        .map(recordIn)
        .map(({ name, revision }) => ({ name: String(name), revision: Number(revision) })),
    };
  });
}

/** Returns the time at which the newest deployment was registered, if the register is in FlexBuffers. */
export function findLastRegistration({ bytes }: RegisterValue): number | undefined {
  const decoded = decodeValue(bytes);
  const entries = decoded.ok ? recordIn(decoded.value).deployments_v2 : undefined;
  const times = listOf(entries)
    .map((entry) => recordIn(entry).created_at)
    .filter((at) => typeof at === 'bigint');
  return times.length === 0 ? undefined : Math.max(...times.map(Number));
}

/** Lists the patterns of the rules. Returns `undefined` if the register is in an unknown format. */
export function listRulePatterns({ bytes }: RegisterValue): string[] | undefined {
  if (bytes[0] !== BILROST) return undefined;
  return orUndefined(() => readMap(new Message(bytes.subarray(1)).bytes(2)).map(([key]) => toText(key)));
}

function listCompressed(schema: Uint8Array): Deployment[] {
  return readMap(new Message(schema).bytes(2)).map(([key, value]) => {
    const [id, deployment] = [new Message(key).message(0), new Message(value)];
    return {
      id: formatDeploymentId(id.number(0), id.number(1)),
      address: withoutSecrets(toText(deployment.message(deployment.has(2) ? 2 : 3).bytes(1))),
      services: readMap(deployment.bytes(9)).map(([name, service]) => ({
        name: toText(name),
        revision: Number(new Message(service).number(6)),
      })),
    };
  });
}

function inflate(bytes: Uint8Array): Uint8Array {
  try {
    return decompress(bytes);
  } catch (cause) {
    throw new RangeError('it is not valid Zstandard', { cause });
  }
}

/** The magic number, no optional fields, and a window of 128 KiB. */
const FRAME_HEADER = Uint8Array.of(0x28, 0xb5, 0x2f, 0xfd, 0x00, 0x38);
const BLOCK_BYTES = 128 * 1024;

/** Writes a Zstandard frame of raw blocks (RFC 8878), because Node 20 has no compressor. */
function frameUncompressed(content: Uint8Array): Uint8Array {
  const parts: Uint8Array[] = [FRAME_HEADER];
  for (let from = 0; from === 0 || from < content.length; from += BLOCK_BYTES) {
    const block = content.subarray(from, from + BLOCK_BYTES);
    const header = Buffer.alloc(3);
    header.writeUIntLE(block.length * 8 + Number(from + BLOCK_BYTES >= content.length), 0, 3);
    parts.push(header, block);
  }
  return Buffer.concat(parts);
}

function withoutSecrets(address: string): string {
  return address.replace(/\/\/[^/]*@/, '//').replace(/\?.*/s, '');
}

function orUndefined<T>(decode: () => T): T | undefined {
  try {
    return decode();
  } catch (error) {
    if (error instanceof RangeError) return undefined;
    throw error;
  }
}
