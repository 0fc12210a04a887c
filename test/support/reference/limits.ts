import { INPUT_LIMITS, LIMITS } from '../../../src/core/limits.ts';
import { MIB } from '../../../src/core/quantities.ts';
import { page, table } from './markdown.ts';

const count = (value: number): string => value.toLocaleString('en-US');
const size = (bytes: number): string => (bytes < MIB ? `${bytes / 1024} KiB` : `${count(bytes / MIB)} MiB`);

export function limitsPage(): string {
  const limit = INPUT_LIMITS;
  const section = (title: string, rows: readonly (readonly string[])[]) => [
    `## ${title}`,
    table(['Input', 'Limit'], rows),
  ];
  return page('Limits', '`src/core/limits.ts`', [
    'vlog-dr refuses input that exceeds one of these limits, and never truncates it. The limits cannot be configured.',
    ...section('Logs', [
      ['An entry', size(LIMITS.entryBytes)],
      ['The name of a log or a server', `${LIMITS.idLength} characters`],
      ['A nodeset', `${LIMITS.nodesetSize} servers`],
      [
        'A chain',
        `${count(LIMITS.segmentsPerChain)} segments, and ${size(limit.expandedSegmentsBytes)} as JSON. ` +
          'The MetaStore may [hold less](../native/maintenance.md#long-chains).',
      ],
    ]),
    ...section('Files', [
      [
        'A configuration, a playbook or an answers file',
        `${size(limit.yamlBytes)}, within the [limits of YAML](#formats)`,
      ],
      ['A token, a password, a certificate, a key or a kubeconfig', size(limit.secretBytes)],
      ['A line for `log append --exported`', size(limit.exportedLineBytes)],
      [
        'Any other file, such as a plan, a cached chain or a journal',
        `${size(limit.textBytes)}, or ${size(limit.pipeBytes)} from a pipe`,
      ],
    ]),
    'A file may have Windows line endings, and may be UTF-8 or UTF-16 with a byte order mark. The input of `log append` cannot be UTF-16.',
    ...section('Objects in the repository', [
      [
        "A marker, `repository.json`, the claim of a generation, a retention policy, or a Restate cluster's origin or promotion",
        size(limit.smallObjectBytes),
      ],
      [
        "A saved configuration, Restate's saved settings, a note on unread records, or a checkpoint or a floor of the record archive",
        size(limit.mediumObjectBytes),
      ],
      ['Any other JSON document, such as a chain snapshot or a manifest', size(limit.textBytes)],
      ['A data object', 'The size in its name'],
      ['A compressed data object, after decompression', size(limit.inflatedDataBytes)],
      ['The packed segments of a chain, after decompression', size(limit.inflatedSegmentsBytes)],
      [
        'A batch or an index of the native archive, before and after decompression',
        size(limit.inflatedBatchBytes),
      ],
      [
        "A batch or a chunk of Restate's records, before and after decompression",
        size(limit.inflatedRecordsBytes),
      ],
      ['Any other object that is read whole', size(limit.objectBytes)],
    ]),
    'A stored object that exceeds its limit counts as damaged, and is not read. The limit leaves room for the signature and the encryption.',
    ...section('Requests and replies', [
      ['A request to `serve metastore`', size(limit.metaStoreRequestBytes)],
      [
        'A request to a LogServer with entries',
        `${size(LIMITS.batchBytes)} in ${count(LIMITS.batchEntries)} entries`,
      ],
      [
        'Any other request to a LogServer',
        `${size(limit.logServerRequestBytes)}, or ${size(limit.logServerBatchBytes)} for a batch of calls`,
      ],
      ['A reply of a LogServer, a MetaStore server, etcd, ZooKeeper or Restate', size(limit.replyBytes)],
      ['The download of a JSON document whose length the store does not declare', size(limit.replyBytes)],
      [
        'The replies to a batch of MetaStore calls',
        `${size(limit.batchReplyBytes)}. If the chains are larger together, they are read one at a time.`,
      ],
      [
        'A reply of S3 or Azure',
        `${size(limit.xmlReplyBytes)}, with at most ${count(limit.xmlNodes)} XML elements and attributes. This does not apply to the download of an object.`,
      ],
      [
        'A reply of Kubernetes, or the reply to an upload or a listing of Google Cloud Storage',
        `${size(limit.serviceReplyBytes)}. This does not apply to the streams of a pod.`,
      ],
      ['A reply of a service that issues cloud credentials', size(limit.credentialReplyBytes)],
      ['A reply of a Kafka broker', size(limit.kafkaReplyBytes)],
      ["A record in a LogServer's inventory", size(limit.inventoryRecordBytes)],
      ["A message of Restate's gRPC services", size(limit.messageBytes)],
      ["The output of a hook, or of a command on a server's host", size(limit.programOutputBytes)],
    ]),
    "Some replies that the libraries of AWS and Google read have no limit: the metadata and errors of Google Cloud Storage, and the credentials that come from the metadata service of a host or a container, from an AWS profile with `web_identity_token_file`, or from Google's token exchange or impersonation.",
    ...section('Formats', [
      [
        'YAML',
        `${count(limit.yamlCharacters)} characters, ${limit.yamlDepth} levels, and ${count(limit.yamlReferences)} anchors and aliases. ` +
          `The aliases may expand it to ${count(limit.yamlExpandedCharacters)} characters.`,
      ],
      [
        'JSON',
        `${limit.jsonDepth} levels. It may have ${count(limit.jsonContainers)} lists and objects, ` +
          `and one more for every ${limit.jsonCharactersPerContainer} characters. ` +
          `A list may have ${count(limit.jsonListValues)} values, and an object ${count(limit.jsonObjectMembers)} members.`,
      ],
      [
        'JSON in a request',
        `${limit.requestDepth} levels, and one value for every ${limit.requestBytesPerValue} bytes`,
      ],
      [
        "FlexBuffers in Restate's registers and records",
        `${limit.flexbufferDepth} levels, and one value for each byte`,
      ],
      ['A compressed block from Restate or Kafka, after decompression', size(limit.inflatedBlockBytes)],
    ]),
  ]);
}
