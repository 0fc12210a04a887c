import { type ArchiveRef, holds } from '../../core/archive.ts';
import type { Entry, Segment } from '../../core/chain.ts';
import { smallest, sumBy } from '../../core/compare.ts';
import { type DrError, isPortError, type PortError, refusal } from '../../core/errors.ts';
import type { LogId } from '../../core/ids.ts';
import { type LogArchive, OBJECTS_AHEAD } from '../../repository/native/data/logArchive.ts';
import { discardTransferred } from '../../system/garbage.ts';
import { NativeLoglet } from './native.ts';
import { CHUNK_BYTES, type LogletRead, type ReadRequest } from './readCopy.ts';
import type { Servers } from './stores.ts';

/** The repository from which a reader gets the archived entries of one log. */
export interface ArchiveSource {
  readonly archive: LogArchive;
  readonly logId: LogId;
}

/**
 * A segment whose servers are lost, and whose entries are read directly from the repository. Only the objects
 * in the manifest that the chain names are trusted. All other calls still go to the servers. If a server
 * returns, its copy is still valid, and serves the entries that the repository lacks.
 */
export class ArchiveLoglet extends NativeLoglet {
  readonly #place: ArchiveRef;
  readonly #source: ArchiveSource | undefined;

  constructor(segment: Segment, servers: Servers, source?: ArchiveSource) {
    super(segment, servers);
    if (segment.archive === undefined) throw new Error(`segment ${segment.index} has no archive`);
    this.#place = segment.archive;
    this.#source = source;
  }

  override async read(request: ReadRequest): Promise<LogletRead> {
    if (!holds(this.#place.spans, request.from)) return await super.read(request);
    try {
      return { read: 'entries', entries: await this.#entries(request) };
    } catch (error) {
      if (!isPortError(error)) throw error;
      const copy = await super.read(request);
      if (copy.read === 'entries') return copy;
      throw unusable(this.segment, request, error);
    }
  }

  /** Returns a chunk of a single object. A reader that keeps an entry then retains only that chunk. */
  async #entries({ from, to }: ReadRequest): Promise<readonly Entry[]> {
    const { archive, logId } = this.#requireSource();
    const manifest = await archive.manifestAt(logId, this.segment, this.#place);
    const object = manifest.objects.find((one) => one.from <= from && from < one.to);
    const span = this.#place.spans.find((one) => one.from <= from && from < one.to);
    if (object === undefined || span === undefined)
      throw new Error(`no object of the manifest holds ${from}`);
    const wanted = { from, to: [object.to, span.to, to].reduce(smallest), maxBytes: CHUNK_BYTES };
    const reading = archive.readChunk(logId, this.segment.logletId, object, wanted);
    // A read that starts at an object's first entry is sequential, so prefetch the next objects. If a
    // prefetch fails, the read that needs the object reports the error.
    const later =
      from === object.from ? manifest.objects.filter((one) => one.from > from && one.from < to) : [];
    for (const next of later.slice(0, OBJECTS_AHEAD))
      archive.verifyObject(logId, this.segment.logletId, next).catch(() => {});
    const entries = await reading;
    discardTransferred(sumBy(entries, ({ payload }) => payload.length));
    return entries;
  }

  #requireSource(): ArchiveSource {
    if (this.#source !== undefined) return this.#source;
    throw refusal('E_CONFIG', {
      message:
        `Segment ${this.segment.index} is read from repository ${this.#place.repositoryId}, ` +
        'but no repository is configured.',
      hint: 'Add that repository to the configuration.',
    });
  }
}

function unusable({ index, logletId }: Segment, { from }: ReadRequest, error: PortError): DrError {
  const isGone = error.failure === 'corrupt' || error.failure === 'notFound';
  return refusal(isGone ? 'E_BAD_DATA' : 'E_REPOSITORY_UNAVAILABLE', {
    message:
      `Position ${from}, in segment ${index} (${logletId}), is stored in the repository, ` +
      `but cannot be read from it: ${error.message}.`,
    context: { position: String(from), logletId },
    cause: error,
  });
}
