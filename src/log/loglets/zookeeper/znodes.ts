import { z } from 'zod';
import { storeIdSchema } from '../../../core/codec/common.ts';
import { descriptorSchema, logTrimSchema } from '../../../core/codec/shapes.ts';
import { PortError } from '../../../core/errors.ts';
import type { LogId, LogletId, StoreId } from '../../../core/ids.ts';
import type { Descriptor } from '../../../core/native/descriptor.ts';
import type { LogTrim } from '../../../core/native/logletState.ts';
import {
  decodeRecord,
  encodeRecord,
  encodeServer,
  logletRecordSchema,
  serverRecordSchema,
} from '../../server/lmdb/records.ts';
import type { LogletRecord, ServerRecord } from '../../server/store.ts';
import type { Operation } from '../../zookeeper/operations.ts';
import { Chunks, type Session } from './chunks.ts';

/** A decoded znode, and the version that a transaction must check to rely on it. */
export interface Versioned<T> {
  readonly value: T;
  readonly version: number;
}

/**
 * Marks a loglet as paused. Each client measures `forMs` on its own clock, from when it first sees the
 * marker.
 */
const pauseSchema = z.strictObject({ id: z.string(), forMs: z.number() });
export type PauseMarker = z.infer<typeof pauseSchema>;

const storedLogletSchema = logletRecordSchema.extend({ pause: pauseSchema.exactOptional() });

export interface StoredLoglet extends Versioned<LogletRecord> {
  readonly pause: PauseMarker | undefined;
}

/** Identifies the entries of one loglet. A copy number is never reused. */
export type CopyRef = Pick<LogletRecord, 'logId' | 'logletId' | 'copy'>;

export const ROOT = '/store';
const rootSchema = z.strictObject({ storeId: storeIdSchema });

/**
 * The znodes of one store. `docs/internals/formats.md` describes the layout.
 *
 * A znode that is deleted and created again restarts at version 0, so a version check could mistake it for
 * the old one. Two rules prevent that. Every path contains the store id, so nothing that a client remembers
 * matches an ensemble that was wiped and formatted again. And every transaction checks the server record,
 * which changes whenever a loglet is created.
 */
export class Znodes {
  readonly session: Session;
  readonly serverPath: string;
  readonly logsPath: string;
  readonly #logletsPath: string;

  private constructor(session: Session, storeId: StoreId) {
    this.session = session;
    this.serverPath = `${ROOT}/${storeId}`;
    this.logsPath = `${this.serverPath}/logs`;
    this.#logletsPath = `${this.serverPath}/loglets`;
  }

  /**
   * Finds the store that the ensemble holds. If it holds none, formats it with the record that `create`
   * returns.
   */
  static async open(session: Session, create: () => ServerRecord): Promise<Znodes> {
    const root = await session.get(ROOT);
    if (root !== undefined) return new Znodes(session, decodeRecord(ROOT, root.data, rootSchema).storeId);
    const record = create();
    const znodes = new Znodes(session, record.storeId);
    await session.ensurePath('/');
    const formatted = await session.multi([
      { type: 'create', path: ROOT, data: encodeRecord({ storeId: record.storeId }) },
      { type: 'create', path: znodes.serverPath, data: encodeServer(record) },
      { type: 'create', path: znodes.logsPath },
      { type: 'create', path: znodes.#logletsPath },
    ]);
    // If another client formatted the ensemble first, use its store.
    return formatted.ok ? znodes : Znodes.open(session, create);
  }

  logPath(logId: LogId): string {
    return `${this.logsPath}/${logId}`;
  }

  logletPath(logletId: LogletId): string {
    return `${this.#logletsPath}/${logletId}`;
  }

  descriptorPath(logletId: LogletId): string {
    return `${this.logletPath(logletId)}/descriptor`;
  }

  /** The parent of a loglet's entries. Its version is the loglet's *turn*, which every append checks. */
  copyPath({ logId, logletId, copy }: CopyRef): string {
    return `${this.logPath(logId)}/${logletId}.${copy}`;
  }

  chunks(copy: CopyRef): Chunks {
    return new Chunks(this.session, this.copyPath(copy));
  }

  /**
   * Advances the turn, so that every append that was prepared before this write fails, even one that is still
   * in flight. The write checks no version, so a busy appender cannot starve it.
   */
  takeTurn(copy: CopyRef): Operation {
    return { type: 'set', path: this.copyPath(copy), data: new Uint8Array() };
  }

  /** Returns `undefined` if the ensemble no longer holds this store. */
  async readServer(): Promise<Versioned<ServerRecord> | undefined> {
    const stored = await this.#read(this.serverPath, serverRecordSchema);
    if (stored === undefined) return undefined;
    const { format: _, ...value } = stored.value;
    return { value, version: stored.version };
  }

  /** Returns `undefined` if the log has no znode, and a value of `undefined` if it has no trim point. */
  async readTrim(logId: LogId): Promise<Versioned<LogTrim | undefined> | undefined> {
    const path = this.logPath(logId);
    const stored = await this.session.get(path);
    if (stored === undefined) return undefined;
    const value = stored.data.length === 0 ? undefined : decodeRecord(path, stored.data, logTrimSchema);
    return { value, version: stored.stat.version };
  }

  async readLoglet(logletId: LogletId): Promise<StoredLoglet | undefined> {
    const stored = await this.#read(this.logletPath(logletId), storedLogletSchema);
    if (stored === undefined) return undefined;
    const { pause, ...value } = stored.value;
    return { value, pause, version: stored.version };
  }

  async readDescriptor(logletId: LogletId): Promise<Descriptor | undefined> {
    return (await this.#read(this.descriptorPath(logletId), descriptorSchema))?.value;
  }

  async listLogs(): Promise<LogId[]> {
    return ((await this.session.children(this.logsPath)) ?? []).sort() as LogId[];
  }

  /**
   * Lists a log's copies in the order of their loglet ids. It includes dropped ones whose entries still
   * exist.
   */
  async listCopies(logId: LogId): Promise<CopyRef[]> {
    const names = (await this.session.children(this.logPath(logId))) ?? [];
    return names.sort().flatMap((name) => {
      const [, logletId, copy] = /^(\w{26})\.(\d+)$/.exec(name) ?? [];
      return logletId === undefined ? [] : [{ logId, logletId: logletId as LogletId, copy: Number(copy) }];
    });
  }

  /**
   * Throws unless the store still exists. Otherwise, a wipe during a long read would look like missing
   * loglets.
   */
  async assertPresent(): Promise<void> {
    if ((await this.session.stat(this.serverPath)) !== undefined) return;
    throw new PortError('unavailable', {
      subject: 'zookeeper',
      message: 'the store was deleted during the call',
    });
  }

  async #read<T>(path: string, schema: z.ZodType<T>): Promise<Versioned<T> | undefined> {
    const stored = await this.session.get(path);
    return stored && { value: decodeRecord(path, stored.data, schema), version: stored.stat.version };
  }
}

/**
 * A store and its server record. The record must be read before anything else that a transaction relies on.
 */
export interface OpenStore {
  readonly znodes: Znodes;
  readonly server: Versioned<ServerRecord>;
}
