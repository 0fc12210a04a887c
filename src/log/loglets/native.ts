import { PortError } from '../../core/errors.ts';
import type { LogId, Position, ServerId } from '../../core/ids.ts';
import { endOfSegment, type Segment } from '../../core/native/chain.ts';
import type { Generation } from '../../core/native/generation.ts';
import type { LogTrim } from '../../core/native/logletState.ts';
import type { Reply } from '../askAll.ts';
import type { Answer, AppendOutcome, LogServer, Refusal } from '../logServer.ts';
import type { Loglet } from './loglet.ts';
import type { LogletRead, ReadRequest } from './readCopy.ts';
import { LogletStores, type Responses, type Servers } from './stores.ts';

/** A loglet whose positions one sequencer assigns. It sends every entry to every store of the nodeset. */
export class NativeLoglet implements Loglet {
  readonly segment: Segment;
  protected readonly servers: Servers;
  readonly #stores: LogletStores;

  constructor(segment: Segment, servers: Servers) {
    this.segment = segment;
    this.servers = servers;
    this.#stores = new LogletStores(segment, servers);
  }

  async append(payloads: readonly Uint8Array[]): Promise<AppendOutcome> {
    const refusal = refusalOfEnded(this.segment);
    if (refusal) return { outcome: 'rejected', refusal };
    return this.#sequencer('append').append(this.segment.logletId, payloads);
  }

  read(request: ReadRequest): Promise<LogletRead> {
    return this.#stores.read(request);
  }

  async tail(): Promise<Answer<{ readonly tail: Position }>> {
    const refusal = refusalOfEnded(this.segment);
    if (refusal) return { ok: false, refusal };
    return this.#sequencer('acknowledgedTail').acknowledgedTail(this.segment.logletId);
  }

  seal(generation: Generation): Promise<Responses> {
    return this.#stores.seal(generation);
  }

  trim(generation: Generation, logId: LogId, trimPoint: Position): Promise<readonly Reply<LogTrim>[]> {
    return this.#stores.trim(generation, logId, trimPoint);
  }

  #sequencer(subject: string): LogServer {
    return sequencerServer(this.servers, this.segment.sequencer?.serverId, subject);
  }
}

/**
 * Refuses if the chain says that the segment has ended. After an accepted loss, a sequencer that was
 * unreachable may have returned, and must not be used.
 */
export function refusalOfEnded(segment: Segment): Refusal | undefined {
  const localTail = endOfSegment(segment);
  return localTail === undefined ? undefined : { code: 'sealed', localTail };
}

/**
 * Looks up the server of a sequencer. The id is unknown if the segment was rebuilt and none of its stores
 * survived.
 */
export function sequencerServer(
  servers: Servers,
  serverId: ServerId | undefined,
  subject: string,
): LogServer {
  const server = serverId && servers.get(serverId);
  if (server) return server;
  const message = serverId === undefined ? 'its sequencer is unknown' : `${serverId} has no address`;
  throw new PortError('unavailable', { subject, message });
}
