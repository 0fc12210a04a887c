import type { LogId, Position } from '../../core/ids.ts';
import type { Segment } from '../../core/native/chain.ts';
import type { Generation } from '../../core/native/generation.ts';
import type { LogTrim } from '../../core/native/logletState.ts';
import type { Reply } from '../askAll.ts';
import type { Answer, AppendOutcome } from '../logServer.ts';
import type { LogletRead, ReadRequest } from './readCopy.ts';
import type { Responses } from './stores.ts';

/**
 * One segment of a log, as the virtual log uses it. A loglet does not have to stay available for appends.
 * When it fails, a client seals it and continues the log in another one, which may be of another kind.
 *
 * `test/support/contract/loglet.ts` defines the behaviour that every kind must have.
 */
export interface Loglet {
  readonly segment: Segment;

  /**
   * Appends the payloads at consecutive positions. An acknowledgement means that they and all earlier
   * positions are durable. Throws `PortError` if the server that assigns positions does not respond.
   */
  append(payloads: readonly Uint8Array[]): Promise<AppendOutcome>;

  /** Reads at least one entry, starting at `from`, or reports why no store supplied it. */
  read(request: ReadRequest): Promise<LogletRead>;

  /**
   * Returns a position above every acknowledged entry, below which every entry is durable. It is refused once
   * the loglet accepts no appends, and throws `PortError` like `append`.
   */
  tail(): Promise<Answer<{ readonly tail: Position }>>;

  /**
   * Permanently stops appends on every reachable store. If the responders are a seal quorum, `inferTail`
   * computes the end from their copies.
   */
  seal(generation: Generation): Promise<Responses>;

  /** Deletes the entries below a position. The register must already contain this trim point. */
  trim(generation: Generation, logId: LogId, trimPoint: Position): Promise<readonly Reply<LogTrim>[]>;
}
