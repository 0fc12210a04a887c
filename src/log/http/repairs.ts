import { logletStateSchema } from '../../core/codec/shapes.ts';
import { omitUndefined } from '../../core/compare.ts';
import type { LogletId, ServerId } from '../../core/ids.ts';
import type { Entry } from '../../core/native/chain.ts';
import type { Generation } from '../../core/native/generation.ts';
import type { LogletState } from '../../core/native/logletState.ts';
import type { Answer, RepairOptions } from '../logServer.ts';
import { FRAME_TYPE } from '../wire/frames.ts';
import { logletPath } from './logletPath.ts';
import { encodeRepair } from './repairFrames.ts';
import type { Transport } from './transport.ts';
import { decodeAnswer } from './transport.ts';

/** Sends entries to the sealed copies of one server, compressed if that makes them smaller. */
export class Repairs {
  readonly #subject: string;
  readonly #transport: Transport;
  /** How long the server may hold a repair that has overtaken its predecessor. */
  readonly #waitSeconds: number;

  constructor(serverId: ServerId, transport: Transport, requestTimeoutMs: number) {
    this.#subject = `${serverId} repair`;
    this.#transport = transport;
    this.#waitSeconds = Math.ceil(requestTimeoutMs / 2_000);
  }

  async send(
    { number, recoveryId }: Generation,
    logletId: LogletId,
    entries: readonly Entry[],
    { mayWait = false, isPlain = false }: RepairOptions = {},
  ): Promise<Answer<LogletState>> {
    const { body, encoding } = await this.#encode(entries, isPlain);
    const call = {
      subject: this.#subject,
      path: logletPath(logletId, 'repair', { generation: number, recoveryId }),
      body,
      contentType: FRAME_TYPE,
      headers: omitUndefined({
        'content-encoding': encoding,
        prefer: mayWait ? `wait=${this.#waitSeconds}` : undefined,
      }),
      changes: true,
      isUpload: true,
    };
    return decodeAnswer(call, logletStateSchema, await this.#transport.ask(call));
  }

  async measure(entries: readonly Entry[]): Promise<number> {
    return (await this.#encode(entries)).body.length;
  }

  async #encode(
    entries: readonly Entry[],
    isPlain = false,
  ): Promise<{ readonly body: Buffer; readonly encoding?: 'br' }> {
    const frame = encodeRepair(entries);
    const compressed = isPlain ? undefined : await frame.compress();
    return compressed === undefined ? { body: frame.plain } : { body: compressed, encoding: 'br' };
  }
}
