import type { z } from 'zod';
import { canonicalJson, sha256 } from '../../../core/canonical.ts';
import { type Descriptors, leanDescriptorSchema } from '../../../core/codec/descriptor.ts';
import { compiled } from '../../../core/codec/remembered.ts';
import { type Descriptor, knowDescriptorDigest, type LineageEntry } from '../../../core/descriptor.ts';
import { UnknownVersion } from '../../../core/errors.ts';
import { LIMITS } from '../../../core/limits.ts';
import type { CloseRecord, LogletState } from '../../../core/logletState.ts';
import { brokenInventory, decodeItem, type InventoryItem, splitRecords } from '../frames.ts';
import {
  descriptorRowSchema,
  KNOWN_PAGE,
  knownPageSchema,
  type LineageRow,
  PAGE,
  pageSchema,
  type Row,
} from './format.ts';

/** The loglets of each page, by the page's fingerprint. */
export type Pages = Map<string, readonly LogletState[]>;

export interface PageDecoding {
  readonly descriptors: Descriptors;
  /** The pages whose fingerprints the request listed. */
  readonly known: Pages;
  /** Receives every page of this response, including the known ones. */
  readonly received: Pages;
}

/** Decodes a paged inventory (see `format.ts`). Throws `PortError` `corrupt` for an invalid record. */
export async function* decodePagedInventory(
  chunks: AsyncIterable<Uint8Array>,
  { descriptors, known, received }: PageDecoding,
): AsyncIterable<InventoryItem> {
  const rows = new RowDecoder(descriptors);
  const decodePage = (kind: number, json: unknown): [string, readonly LogletState[]] => {
    if (kind === PAGE) {
      const page = compiled(pageSchema).parse(json);
      return [page.fingerprint, rows.decode(page)];
    }
    const { fingerprint, checked } = knownPageSchema.parse(json);
    const states = known.get(fingerprint);
    if (states === undefined) throw brokenInventory('it refers to a page that this client does not hold');
    return [fingerprint, states.map((state) => markChecked(state, checked, descriptors))];
  };
  for await (const record of splitRecords(chunks)) {
    if (record.kind !== PAGE && record.kind !== KNOWN_PAGE) {
      yield decodeItem(record, descriptors);
      continue;
    }
    const [fingerprint, states] = decodePage(record.kind, JSON.parse(record.body.toString()));
    received.set(fingerprint, states);
    for (const state of states) yield { item: 'loglet', state };
  }
}

/** `checkedTo` describes one request, so the value from an earlier request is replaced. */
function markChecked(state: LogletState, checked: boolean, descriptors: Descriptors): LogletState {
  if (state.checkedTo === (checked ? state.localTail : undefined)) return state;
  const { descriptor, checkedTo: _, ...rest } = state;
  return descriptors.share({ descriptor, ...rest, ...(checked && { checkedTo: state.localTail }) });
}

const { shape } = leanDescriptorSchema;

/** A lineage entry as it arrived. It is decoded once, when the first descriptor needs it. */
interface LazyEntry {
  readonly row: LineageRow;
  decoded?: { readonly text: string; readonly value: LineageEntry };
}

/** Decodes the rows of one response, which may refer to its earlier parts and lineages. */
class RowDecoder {
  readonly #descriptors: Descriptors;
  readonly #parts: string[] = [];
  readonly #values = new Map<z.ZodType, Map<number, unknown>>();
  /** The latest lineage of each log, by the text of the log's id. */
  readonly #lineages = new Map<string, readonly LazyEntry[]>();

  constructor(descriptors: Descriptors) {
    this.#descriptors = descriptors;
  }

  decode({ parts, rows }: z.infer<typeof pageSchema>): LogletState[] {
    for (const text of parts) this.#parts.push(text);
    return rows.map((row) => this.#decodeRow(row));
  }

  #decodeRow(row: Row): LogletState {
    const [[digest, firstHeld, localTail, knownCommitted, sealed, tailAtSeal, activatedAt, , other]] = row;
    const [, , checkedTo, log, added, reused, descriptorRow] = row;
    const lineage = this.#extendLineage(log, added, reused);
    const known = this.#descriptors.latest(digest);
    const state: { -readonly [Key in keyof LogletState]: LogletState[Key] } = {
      descriptor: known?.descriptor ?? this.#decodeDescriptor(descriptorRow, { digest, log, lineage }),
      descriptorDigest: known?.descriptorDigest ?? digest,
      firstHeld,
      localTail,
      sealed,
      knownCommitted,
    };
    const close = this.#decodeClose(row);
    if (activatedAt !== null) state.activatedAt = activatedAt;
    if (tailAtSeal !== null) state.tailAtSeal = tailAtSeal;
    if (close !== undefined) state.close = close;
    if (checkedTo !== null) state.checkedTo = checkedTo;
    return this.#descriptors.share(Object.assign(state, other));
  }

  #decodeClose([[, , , , , , , close], nodeset]: Row): CloseRecord | undefined {
    if (close === null) return undefined;
    const [end, logletId, chainVersion, lossAccepted] = close;
    const successor = { logletId, nodeset: this.#value(nodeset ?? -1, shape.nodeset), chainVersion };
    return lossAccepted ? { end, successor, lossAccepted } : { end, successor };
  }

  #extendLineage(log: number, added: readonly LineageRow[], reused: number): readonly LazyEntry[] {
    const previous = this.#lineages.get(this.#text(log)) ?? [];
    if (reused > previous.length || added.length + reused > LIMITS.lineageLength)
      throw brokenInventory('a lineage refers to entries that were not sent');
    const lineage = [...added.map((row) => ({ row })), ...previous.slice(0, reused)];
    this.#lineages.set(this.#text(log), lineage);
    return lineage;
  }

  #decodeDescriptor(
    json: unknown,
    { digest, log, lineage }: { digest: string; log: number; lineage: readonly LazyEntry[] },
  ): Descriptor {
    const [logletId, index, start, chainVersion, chainDigest, createdAt, sequencer, parts] =
      compiled(descriptorRowSchema).parse(json);
    const [
      clusterId,
      durability,
      generation,
      kind,
      nextRules,
      nodeset,
      retired,
      snapshots,
      stores,
      restored,
    ] = parts;
    const entries = lineage.map((entry) => this.#decodeEntry(entry));
    const text = (part: number): string => this.#text(part);
    const stored =
      `{"chainDigest":"${chainDigest}","chainVersion":${chainVersion},"clusterId":${text(clusterId)},` +
      `"createdAt":${createdAt},"durability":${text(durability)},"generation":${text(generation)},` +
      `"index":${index},"kind":${text(kind)},"lineage":[${entries.map((entry) => entry.text)}],` +
      `"logId":${text(log)},"logletId":"${logletId}","nextRules":${text(nextRules)},` +
      `"nodeset":${text(nodeset)},${restored === null ? '' : `"restored":${text(restored)},`}` +
      `"retired":${text(retired)},"sequencer":${canonicalJson(sequencer)},"snapshots":${text(snapshots)},` +
      `"start":"${start}","stores":${text(stores)}}`;
    // Other servers' copies will share this descriptor, so one faulty server must not be able to alter it.
    if (sha256(stored) !== digest) throw brokenInventory(`the descriptor of ${logletId} fails its digest`);
    const common: Descriptor = {
      clusterId: this.#value(clusterId, shape.clusterId),
      logId: this.#value(log, shape.logId),
      logletId,
      kind: this.#value(kind, shape.kind),
      index,
      start,
      nodeset: this.#value(nodeset, shape.nodeset),
      durability: this.#value(durability, shape.durability),
      nextRules: this.#value(nextRules, shape.nextRules),
      snapshots: this.#value(snapshots, shape.snapshots),
      sequencer: validate(sequencer, shape.sequencer),
      chainVersion,
      generation: this.#value(generation, shape.generation),
      lineage: entries.map((entry) => entry.value),
      chainDigest,
      retired: this.#value(retired, shape.retired),
      stores: this.#value(stores, shape.stores),
      createdAt,
    };
    const descriptor =
      restored === null ? common : { ...common, restored: this.#value(restored, shape.restored) };
    knowDescriptorDigest(descriptor, digest);
    return descriptor;
  }

  #decodeEntry(entry: LazyEntry): NonNullable<LazyEntry['decoded']> {
    if (entry.decoded !== undefined) return entry.decoded;
    const [logletId, index, start, durability, nodeset] = entry.row;
    const json = {
      logletId,
      index,
      start,
      nodeset: this.#value(nodeset, shape.nodeset),
      durability: this.#value(durability, shape.durability),
    };
    entry.decoded = {
      value: validate(json, shape.lineage.element),
      text: `{"durability":${this.#text(durability)},"index":${index},"logletId":"${logletId}","nodeset":${this.#text(nodeset)},"start":"${start}"}`,
    };
    return entry.decoded;
  }

  #text(part: number): string {
    const text = this.#parts[part];
    if (text === undefined) throw brokenInventory('it refers to a part that was not sent');
    return text;
  }

  /** Decodes a part. The same text can mean different things, as `[]` does, so values are cached for each schema. */
  #value<T>(part: number, schema: z.ZodType<T>): T {
    let values = this.#values.get(schema);
    if (values === undefined) {
      values = new Map();
      this.#values.set(schema, values);
    }
    if (!values.has(part)) values.set(part, validate(JSON.parse(this.#text(part)), schema));
    return values.get(part) as T;
  }
}

/** The server has verified the digest, so a value that fails its schema is in a newer format and is not damaged. */
function validate<T>(json: unknown, schema: z.ZodType<T>): T {
  const parsed = compiled(schema).safeParse(json);
  if (parsed.success) return parsed.data;
  throw new UnknownVersion('the descriptor of a loglet', parsed.error);
}
