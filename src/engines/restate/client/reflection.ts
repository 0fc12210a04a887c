import type { Client } from '@grpc/grpc-js';
import {
  fromJSON,
  loadFileDescriptorSetFromBuffer,
  type MessageTypeDefinition,
  type MethodDefinition,
  type PackageDefinition,
} from '@grpc/proto-loader';
import { sha256 } from '../../../core/canonical.ts';

export type Method = MethodDefinition<object, object>;

/**
 * How messages are decoded: 64-bit numbers as decimal strings, all fields present, and field names as
 * declared.
 */
const SHAPE = { keepCase: true, longs: String, enums: String, defaults: true, oneofs: true } as const;

/** The parts that we need of `grpc.reflection.v1`, and of the descriptors that it returns as bytes. */
const DEFINITIONS = fromJSON(
  {
    nested: {
      Request: {
        oneofs: {
          message_request: { oneof: ['file_by_filename', 'file_containing_symbol', 'list_services'] },
        },
        fields: {
          file_by_filename: { type: 'string', id: 3 },
          file_containing_symbol: { type: 'string', id: 4 },
          list_services: { type: 'string', id: 7 },
        },
      },
      Response: {
        fields: {
          file_descriptor_response: { type: 'Files', id: 4 },
          list_services_response: { type: 'Services', id: 6 },
          error_response: { type: 'Problem', id: 7 },
        },
      },
      Files: { fields: { file_descriptor_proto: { rule: 'repeated', type: 'bytes', id: 1 } } },
      Services: { fields: { service: { rule: 'repeated', type: 'Service', id: 1 } } },
      Service: { fields: { name: { type: 'string', id: 1 } } },
      Problem: { fields: { error_code: { type: 'int32', id: 1 }, error_message: { type: 'string', id: 2 } } },
      File: {
        fields: { name: { type: 'string', id: 1 }, dependency: { rule: 'repeated', type: 'string', id: 3 } },
      },
      FileSet: { fields: { file: { rule: 'repeated', type: 'bytes', id: 1 } } },
    },
  },
  SHAPE,
);

interface Reply {
  readonly file_descriptor_response: { readonly file_descriptor_proto: readonly Uint8Array[] } | null;
  readonly list_services_response: { readonly service: readonly { readonly name: string }[] } | null;
}

/**
 * Loads a server's services, and the files that they depend on, through `grpc.reflection.v1`. This program
 * contains no copy of Restate's protocol files.
 */
export async function reflect(client: Client, deadlineMs: number): Promise<PackageDefinition> {
  const request = message<object>('Request');
  const stream = client.makeBidiStreamRequest(
    '/grpc.reflection.v1.ServerReflection/ServerReflectionInfo',
    request.serialize,
    message<Reply>('Response').deserialize,
    { deadline: deadlineMs },
  );
  try {
    const answers: AsyncIterator<Reply, undefined> = stream[Symbol.asyncIterator]();
    // Pipeline the requests. The replies arrive in order, and waiting for each would cost a round trip per
    // file.
    const ask = async (questions: readonly object[]): Promise<Reply[]> => {
      for (const question of questions) stream.write(question);
      const replies: Reply[] = [];
      while (replies.length < questions.length) {
        const { value } = await answers.next();
        if (value === undefined) throw new Error('the server ended the reflection stream early');
        replies.push(value);
      }
      return replies;
    };
    return definitionsIn(await readFiles(ask));
  } finally {
    stream.on('error', () => undefined);
    stream.cancel();
  }
}

/**
 * A cache keyed by the digest of the files. Nodes of one version return the same files, and parsing takes
 * longer than fetching them.
 */
const definitionsByDigest = new Map<string, PackageDefinition>();

function definitionsIn(files: readonly Uint8Array[]): PackageDefinition {
  const bytes = message<{ file: readonly Uint8Array[] }>('FileSet').serialize({ file: files });
  const digest = sha256(bytes);
  const definitions = definitionsByDigest.get(digest) ?? loadFileDescriptorSetFromBuffer(bytes, SHAPE);
  definitionsByDigest.set(digest, definitions);
  return definitions;
}

/** Returns the files sorted by name. */
async function readFiles(
  ask: (questions: readonly object[]) => Promise<Reply[]>,
): Promise<readonly Uint8Array[]> {
  const [listed] = await ask([{ list_services: '' }]);
  const services = listed?.list_services_response?.service ?? [];
  const files = new Map<string, Uint8Array>();
  let wanted: object[] = services.map(({ name }) => ({ file_containing_symbol: name }));
  while (wanted.length > 0) {
    const needed = new Set<string>();
    for (const reply of await ask(wanted))
      for (const bytes of reply.file_descriptor_response?.file_descriptor_proto ?? []) {
        const file = message<{ name: string; dependency: string[] }>('File').deserialize(Buffer.from(bytes));
        files.set(file.name, bytes);
        for (const name of file.dependency) needed.add(name);
      }
    wanted = [...needed].filter((name) => !files.has(name)).map((name) => ({ file_by_filename: name }));
  }
  return [...files].sort(([one], [other]) => (one < other ? -1 : 1)).map(([, bytes]) => bytes);
}

function message<T>(name: string): MessageTypeDefinition<T, T> {
  return DEFINITIONS[name] as unknown as MessageTypeDefinition<T, T>;
}
