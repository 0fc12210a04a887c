import type { Span } from '../../../core/archive.ts';
import { union, within, without } from '../../../core/archive.ts';
import type { LogId } from '../../../core/ids.ts';
import type { Segment } from '../../../core/native/chain.ts';
import type { NativePoint } from '../../restorePoint.ts';
import type { ManifestRef, NamedData } from '../data/format.ts';
import type { LogArchive } from '../data/logArchive.ts';
import type { LogletRef } from '../location.ts';
import type { MomentLog } from '../moments/moment.ts';
import { listNeededSpans } from '../moments/moment.ts';
/**
 * A cut is a restore point or an archived moment. It needs the positions of its loglets, and no particular object:
 * `resolver.ts` says where those positions can be read.
 */
export interface NativeCut extends Pick<NativePoint, 'id' | 'name' | 'at' | 'cluster' | 'writtenBy'> {
  readonly logs: readonly LogOfCut[];
}

export interface LogOfCut extends Omit<NativePoint['logs'][number], 'segments'> {
  /** Ascending. Together with the gaps, they cover the log. */
  readonly segments: readonly Omit<Need, 'logId'>[];
}

/** Consecutive positions of one loglet that a backup consists of. */
export interface Need extends LogletRef, Span {
  /** Restore points and archived segments name a manifest, which has the digests of the entries. */
  readonly manifest?: ManifestRef;
  /** A moment has no digests. It records how many objects of the loglet had been set aside. */
  readonly setAside?: number;
}

export function listNeeds({ logId, segments }: Pick<LogOfCut, 'logId' | 'segments'>): Need[] {
  return segments.map((segment) => ({ ...segment, logId }));
}

export function toLogOfCut(log: MomentLog): LogOfCut {
  return { ...log.layout, end: log.end, segments: listNeededSpans(log) };
}

/** Lists the entries that readers get from the repository, because the chain names an archive for the segment. */
export function listArchivedNeeds(archive: LogArchive, logId: LogId, segment: Segment): Need[] {
  const { logletId, archive: ref } = segment;
  if (ref === undefined) return [];
  const manifest = { key: archive.manifestKeyAt(logId, segment, ref), digest: ref.manifest };
  return ref.spans.map(({ from, to }) => ({ logId, logletId, from, to, manifest }));
}

/** Returns `undefined` unless this is a manifest which declares its segment completely stored. */
export function toWholeNeed(logId: LogId, named: NamedData): Need | undefined {
  if (named.kind !== 'segment') return undefined;
  const { from, end: to, digest } = named.ref;
  return { logId, logletId: named.logletId, from, to, manifest: { key: named.key, digest } };
}

/** Reduces a need to the given positions. */
export function narrowNeed(need: Need, spans: readonly Span[]): Need[] {
  return within(need, spans).map((span) => ({ ...need, ...span }));
}

/** Turns positions of a log into gaps, so that a restore skips them and records them as given up. */
export function withoutPositions(log: LogOfCut, lost: readonly Span[]): LogOfCut {
  if (lost.length === 0) return log;
  return {
    ...log,
    gaps: union([...(log.gaps ?? []), ...lost]),
    segments: log.segments.flatMap((segment) =>
      without(segment, lost).map((span) => ({ ...segment, ...span })),
    ),
  };
}
