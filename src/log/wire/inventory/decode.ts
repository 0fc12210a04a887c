import type { z } from 'zod';
import { canonicalJson, sha256 } from '../../../core/canonical.ts';
import { positionSchema, sequencerSchema, UNTIL_FIRST_PROBLEM } from '../../../core/codec/common.ts';
import { type Descriptors, leanDescriptorSchema } from '../../../core/codec/descriptor.ts';
import { parseJson } from '../../../core/codec/json.ts';
import { compiled, says } from '../../../core/codec/remembered.ts';
import { UnknownVersion } from '../../../core/errors.ts';
import type { Position } from '../../../core/ids.ts';
import { LIMITS } from '../../../core/limits.ts';
import { type Descriptor, knowDescriptorDigest, type LineageEntry } from '../../../core/native/descriptor.ts';
import type { CloseRecord, LogletState } from '../../../core/native/logletState.ts';
import { once } from '../../../core/native/reconstruct/order.ts';
import type { InventoryItem } from '../../logServer.ts';
import { brokenInventory, decodeItem, splitRecords } from '../frames.ts';
import {
  descriptorRowSchema,
  type EveryMember,
  KNOWN_PAGE,
  knownPageSchema,
  type LineageRow,
  lineageValuesSchema,
  OTHER_MEMBERS,
  PAGE,
  pageSchema,
  type Row,
  stateRowSchema,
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
      const page = compiled(pageSchema).parse(json, UNTIL_FIRST_PROBLEM);
      return [page.fingerprint, rows.decode(page)];
    }
    const { fingerprint, checked } = knownPageSchema.parse(json, UNTIL_FIRST_PROBLEM);
    const states = known.get(fingerprint);
    if (states === undefined) throw brokenInventory('it refers to a page that this client does not hold');
    return [fingerprint, states.map((state) => markChecked(state, checked, descriptors))];
  };
  for await (const record of splitRecords(chunks)) {
    if (record.kind !== PAGE && record.kind !== KNOWN_PAGE) {
      yield decodeItem(record, descriptors);
      continue;
    }
    const [fingerprint, states] = decodePage(record.kind, parseJson(record.body.toString()));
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
  value: LineageEntry | undefined;
  /** The canonical JSON of `value`. */
  text: string | undefined;
}

/** The canonical JSON of a value that many loglets share. */
const sharedText = once((value: object) => canonicalJson(value));

/** Decodes the rows of one response, which may refer to its earlier parts and lineages. */
class RowDecoder {
  readonly #descriptors: Descriptors;
  readonly #parts: string[] = [];
  readonly #values = new Map<z.ZodType, Map<number, unknown>>();
  /** The latest lineage of each log, by the text of the log's id. */
  readonly #lineages = new Map<string, readonly LazyEntry[]>();
  /** The latest sequencer on each server. It changes only when the server restarts. */
  readonly #sequencers = new Map<unknown, Descriptor['sequencer']>();

  constructor(descriptors: Descriptors) {
    this.#descriptors = descriptors;
  }

  decode({ parts, rows }: z.infer<typeof pageSchema>): LogletState[] {
    for (const text of parts) this.#parts.push(text);
    return rows.map((row) => this.#decodeRow(row));
  }

  #decodeRow(row: Row): LogletState {
    const [stateRow, successorNodeset, checkedText, log, added, reused, descriptorRow] = row;
    const lineage = this.#extendLineage(log, added, reused);
    const nodeset = successorNodeset === null ? undefined : this.#value(successorNodeset, shape.nodeset);
    const known = this.#descriptors.latest(String(stateRow[0]));
    if (known !== undefined) {
      adoptEntries(lineage, known.descriptor);
      if (isRowOf(row, known) && nodeset === known.close?.successor.nodeset) return known;
    }
    const [digest, firstHeld, localTail, knownCommitted, sealed, tailAtSeal, activatedAt, close, other] =
      compiled(stateRowSchema).parse(stateRow, UNTIL_FIRST_PROBLEM);
    const descriptor = known?.descriptor ?? this.#decodeDescriptor(descriptorRow, { digest, log, lineage });
    // Each bigint is a separate allocation, and most positions of a copy equal its tail.
    const position = (value: Position): Position => (value === localTail ? localTail : value);
    const state: { -readonly [Key in keyof LogletState]: LogletState[Key] } = {
      descriptor,
      descriptorDigest: known?.descriptorDigest ?? digest,
      firstHeld: firstHeld === descriptor.start ? descriptor.start : firstHeld,
      localTail,
      sealed,
      knownCommitted: position(knownCommitted),
    };
    if (activatedAt !== null) state.activatedAt = activatedAt;
    if (tailAtSeal !== null) state.tailAtSeal = position(tailAtSeal);
    if (close !== null) {
      if (nodeset === undefined) throw brokenInventory('a close record has no nodeset');
      const [end, logletId, chainVersion, lossAccepted] = close;
      const successor = { logletId, nodeset, chainVersion } satisfies EveryMember<CloseRecord['successor']>;
      const record = { end: position(end), successor } satisfies EveryMember<CloseRecord, 'lossAccepted'>;
      state.close = lossAccepted ? { ...record, lossAccepted } : record;
    }
    if (checkedText !== null) state.checkedTo = position(compiled(positionSchema).parse(checkedText));
    return this.#descriptors.share(Object.assign(state, other));
  }

  #extendLineage(log: number, added: readonly LineageRow[], reused: number): readonly LazyEntry[] {
    const previous = this.#lineages.get(this.#text(log)) ?? [];
    if (reused > previous.length || added.length + reused > LIMITS.lineageLength)
      throw brokenInventory('a lineage refers to entries that were not sent');
    const lineage = added
      .map((row): LazyEntry => ({ row, value: undefined, text: undefined }))
      .concat(previous.slice(0, reused));
    this.#lineages.set(this.#text(log), lineage);
    return lineage;
  }

  #decodeDescriptor(
    json: unknown,
    { digest, log, lineage }: { digest: string; log: number; lineage: readonly LazyEntry[] },
  ): Descriptor {
    const [logletId, index, start, chainVersion, chainDigest, createdAt, sequencer, parts] = compiled(
      descriptorRowSchema,
    ).parse(json, UNTIL_FIRST_PROBLEM);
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
    const lineageText = lineage.reduce((all, { text }) => (all === '' ? `${text}` : `${all},${text}`), '');
    const text = (part: number): string => this.#text(part);
    const stored =
      `{"chainDigest":"${chainDigest}","chainVersion":${chainVersion},"clusterId":${text(clusterId)},` +
      `"createdAt":${createdAt},"durability":${text(durability)},"generation":${text(generation)},` +
      `"index":${index},"kind":${text(kind)},"lineage":[${lineageText}],` +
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
      sequencer: this.#decodeSequencer(sequencer),
      chainVersion,
      generation: this.#value(generation, shape.generation),
      lineage: entries,
      chainDigest,
      retired: this.#value(retired, shape.retired),
      stores: this.#value(stores, shape.stores),
      createdAt,
    } satisfies EveryMember<Descriptor, 'restored'>;
    const descriptor =
      restored === null ? common : { ...common, restored: this.#value(restored, shape.restored) };
    knowDescriptorDigest(descriptor, digest);
    return descriptor;
  }

  #decodeSequencer(json: unknown): Descriptor['sequencer'] {
    const serverId = (json as { readonly serverId?: unknown } | null | undefined)?.serverId;
    const before = this.#sequencers.get(serverId);
    if (before !== undefined && says(json, before)) return before;
    const sequencer = validate(json, sequencerSchema);
    this.#sequencers.set(serverId, sequencer);
    return sequencer;
  }

  /**
   * Also sets the entry's text. The text is derived from the value, so a descriptor's digest vouches for the
   * value.
   */
  #decodeEntry(entry: LazyEntry): LineageEntry {
    if (entry.value === undefined) {
      const [logletId, index, start] = validate(entry.row.slice(0, 3), lineageValuesSchema);
      const durability = this.#value(entry.row[3], shape.durability);
      const nodeset = this.#value(entry.row[4], shape.nodeset);
      entry.value = { logletId, index, start, nodeset, durability } satisfies EveryMember<LineageEntry>;
    }
    const { logletId, index, start, nodeset, durability } = entry.value;
    entry.text ??= `{"durability":${sharedText(durability)},"index":${index},"logletId":"${logletId}","nodeset":${sharedText(nodeset)},"start":"${start}"}`;
    return entry.value;
  }

  #text(part: number): string {
    const text = this.#parts[part];
    if (text === undefined) throw brokenInventory('it refers to a part that was not sent');
    return text;
  }

  /**
   * Decodes a part. The same text can mean different things, as `[]` does, so values are cached for each
   * schema.
   */
  #value<T>(part: number, schema: z.ZodType<T>): T {
    let values = this.#values.get(schema);
    if (values === undefined) {
      values = new Map();
      this.#values.set(schema, values);
    }
    const known = values.get(part) as T | undefined;
    if (known !== undefined) return known;
    const value = validate(parseJson(this.#text(part)), schema);
    values.set(part, value);
    return value;
  }
}

/** Takes the entries from a descriptor that another server has sent, so that later descriptors share them. */
function adoptEntries(lineage: readonly LazyEntry[], descriptor: Descriptor): void {
  lineage.forEach((entry, at) => {
    entry.value ??= descriptor.lineage[at];
  });
}

/**
 * Reports whether a row would decode to this copy, apart from the successor's nodeset. Comparing is faster
 * than decoding.
 */
function isRowOf([stateRow, , checkedTo]: Row, state: LogletState): boolean {
  const { close } = state;
  if (OTHER_MEMBERS.some((key) => state[key] !== undefined)) return false;
  const expected = [
    state.descriptorDigest,
    state.firstHeld,
    state.localTail,
    state.knownCommitted,
    state.sealed,
    state.tailAtSeal ?? null,
    state.activatedAt ?? null,
    close
      ? [close.end, close.successor.logletId, close.successor.chainVersion, close.lossAccepted === true]
      : null,
    null,
  ];
  return says(stateRow, expected) && says(checkedTo, state.checkedTo ?? null);
}

/**
 * The server has verified the digest, so a value that fails its schema is in a newer format and is not
 * damaged.
 */
function validate<T>(json: unknown, schema: z.ZodType<T>): T {
  const parsed = compiled(schema).safeParse(json, UNTIL_FIRST_PROBLEM);
  if (parsed.success) return parsed.data;
  throw new UnknownVersion('the descriptor of a loglet', parsed.error);
}
