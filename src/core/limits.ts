import { MIB } from './quantities.ts';

/** Limits on all external input. A value that exceeds a limit is rejected, never truncated. */
export const LIMITS = {
  nodesetSize: 64,
  segmentsPerChain: 1_000_000,
  lineageLength: 8,
  stripes: 16,
  descriptorBytes: 256 * 1024,
  entryBytes: 8 * 1024 * 1024,
  batchBytes: 16 * 1024 * 1024,
  batchEntries: 16_384,
  idLength: 128,
  rulesPerDescriptor: 16,
  quorumsPerPolicy: 256,
  /** The number of damaged ranges that a store lists for one copy. */
  corruptPerCopy: 1_000,
} as const;

/**
 * Limits on the documents that are parsed. They lie well above real use, because whatever a release has
 * stored must still open. docs/reference/limits.md is generated from them.
 */
export const INPUT_LIMITS = {
  /** The plan of a large cluster takes hundreds of megabytes. Node holds no longer text in one string. */
  textBytes: 512 * MIB,
  /** A pipe or a device has no size to check first, so all of this is in memory before it is refused. */
  pipeBytes: 384 * MIB,
  /** This is many times the size of a system's whole bundle of CA certificates. */
  secretBytes: 4 * MIB,
  /** A character takes up to three bytes, so a larger file is certainly too long. */
  yamlBytes: 1 * MIB,
  yamlCharacters: 256 * 1024,
  yamlDepth: 100,
  /** Anchors and aliases together. The parser searches all of them for each alias. */
  yamlReferences: 1_000,
  yamlExpandedCharacters: 1024 * 1024,
  /** The JSON schema of a Restate handler can have almost 128 levels, and lies inside other values. */
  flexbufferDepth: 160,
  jsonDepth: 256,
  /** An empty object takes twenty times the memory of its text, so a document may not consist of them. */
  jsonContainers: 1_000_000,
  jsonCharactersPerContainer: 16,
  /** Node crashes on a list of 135 million values. Restate's SQL returns a payload as a list of bytes. */
  jsonListValues: 50_000_000,
  /** Node needs quadratic time for an object of more than eight million members. */
  jsonObjectMembers: 2_000_000,
  /** No valid request is nested more deeply, or has shorter values on average. */
  requestDepth: 32,
  requestBytesPerValue: 3,
  /** The longest line that an entry can need, with both its escaped text and its base64. */
  exportedLineBytes: 8 * LIMITS.entryBytes,
  /** The largest reply is a chain as plain JSON. A client that refuses more stays within 512 MB. */
  replyBytes: 288 * MIB,
  /** The replies to a batch of MetaStore calls hold up to 500 chains. Larger ones are read one at a time. */
  batchReplyBytes: 32 * MIB,
  /** A reply of Kubernetes, or the reply to an upload or a listing of Google Cloud Storage. */
  serviceReplyBytes: 32 * MIB,
  /** A token has a few kilobytes. */
  credentialReplyBytes: 1 * MIB,
  /** A reply of S3 or Azure, except a download. A page of 5,000 Azure blobs has at most 10 MiB. */
  xmlReplyBytes: 16 * MIB,
  /** Elements and attributes together. This allows 50 for each blob of such a page, and S3 lists only 1,000 keys. */
  xmlNodes: 250_000,
  /** A reply holds at least one whole batch of events, and a broker accepts requests of 100 MiB by default. */
  kafkaReplyBytes: 128 * MIB,
  /** A message of Restate's gRPC services. */
  messageBytes: 256 * MIB,
  /** The output of a hook, or of a command on a server's host. */
  programOutputBytes: 64 * MIB,
  inventoryRecordBytes: 16 * MIB,
  /** Room for a chain of some 250,000 segments. */
  metaStoreRequestBytes: 256 * MIB,
  logServerRequestBytes: 1 * MIB,
  logServerBatchBytes: 4 * MIB,
  /** An empty marker, or a document with a fixed set of short members. */
  smallObjectBytes: 1 * MIB,
  /** A saved configuration has at most 16 million characters, and a checkpoint some 300 bytes for each of 65,536 logs. */
  mediumObjectBytes: 64 * MIB,
  /** This applies to an object of no known kind, such as a file of a partition snapshot. */
  objectBytes: 2048 * MIB,
  /** These limit the memory that a small, highly compressed input can claim. Over 600,000 segments fit. */
  inflatedSegmentsBytes: 256 * MIB,
  expandedSegmentsBytes: 500 * MIB,
  inflatedBatchBytes: 256 * MIB,
  inflatedDataBytes: 32 * MIB,
  /** A block that Restate, its RocksDB or Kafka has compressed. */
  inflatedBlockBytes: 256 * MIB,
  inflatedRecordsBytes: 1024 * MIB,
} as const;

/**
 * Input exceeds one of the limits. The message is a sentence that names the limit, and never quotes the input.
 */
export class OverLimit extends RangeError {}

export function tooLarge(limitBytes: number, subject = 'It'): OverLimit {
  return new OverLimit(`${subject} is larger than ${limitBytes / MIB} MiB.`);
}

/** Checks the size that a compressed block claims, before any memory is taken for it. */
export function assertInflatable(bytes: number): void {
  if (bytes > INPUT_LIMITS.inflatedBlockBytes)
    throw tooLarge(INPUT_LIMITS.inflatedBlockBytes, 'The decompressed data');
}

export function tooDeep(levels: number): OverLimit {
  return new OverLimit(`It is nested more than ${levels} levels deep.`);
}

/** Returns the sentence of an `OverLimit` as a clause, for the detail of a `PortError`. */
export function toClause({ message }: OverLimit): string {
  return message.charAt(0).toLowerCase() + message.slice(1, -1);
}

/** Returns the sentence of an `OverLimit` after a space, for the end of a message, and otherwise nothing. */
export function explainLimit(error: unknown): string {
  return error instanceof OverLimit ? ` ${error.message}` : '';
}
