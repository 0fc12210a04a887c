import { createReadStream } from 'node:fs';
import { readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { causeOf, ignoreDrError, isFailure, messageOf, PortError } from '../../../core/errors.ts';
import type { RegisterValue } from '../../../core/registerSet.ts';
import type { ServiceKey } from '../../../core/restate/application/recoveredServices.ts';
import type { FoundSet } from '../../../core/restate/sets.ts';
import { RULES, SCHEMA } from '../../../core/restate/values.ts';
import type { Repository } from '../../../repository/repository.ts';
import { retry } from '../../../system/retry.ts';
import type { RestateContext } from '../context.ts';
import { decodeOwner, decodeSnapshotFiles } from '../format/partitionSnapshots.ts';
import { SERVICE_CODECS } from '../format/schemaRegister.ts';
import { scanTable, type TableFile } from '../format/tableFile.ts';
import { listPartitionStores, nodeDirectory } from '../nodes/dataLayout.ts';
import { clusterMark } from '../nodes/marker.ts';
import { readLoggedRegisters } from './loggedRegisters.ts';
import { readNewest } from './partitionSnapshots.ts';

export interface AppliedCopy {
  readonly value: RegisterValue;
  /** The source, for display. */
  readonly from: string;
  /** The time of the record, if the source is a log. */
  readonly loggedAt?: number;
}

export interface SearchScope {
  /** The current registers of the cluster. */
  readonly set: FoundSet;
  /** The addresses of the log-servers that have joined. */
  readonly logServers: readonly string[];
  /** Copies of nodes' directories that the operator has supplied. */
  readonly dataDirs: readonly string[];
}

/** The numbers of the two registers among the variables of a partition's state machine. */
const VARIABLES = { [SCHEMA]: 6n, [RULES]: 9n } as const;
/** Restate may replace a snapshot, or compact a table file, while it is being read. */
const READING = { attempts: 3, everyMs: 500 };

/**
 * Looks for the version of a register that the partitions have applied. No API returns it, so it is read from
 * the record that carried it, or from the files of a partition store. Any other version is useless: the log of
 * a test copy, for example, also holds the deployments of production. Changes nothing.
 */
export class AppliedSearch {
  /** Why sources could not be read. Another attempt may find the register in them. */
  readonly failures = new Set<string>();
  /** The table files that are damaged or in an unknown format, each with the reason. */
  readonly unusable = new Set<string>();
  readonly #context: RestateContext;
  readonly #scope: SearchScope;
  readonly #wanted: { readonly key: ServiceKey; readonly version: number };

  constructor(context: RestateContext, scope: SearchScope, key: ServiceKey, version: number) {
    this.#context = context;
    this.#scope = scope;
    this.#wanted = { key, version };
  }

  /** Searches the partition snapshots, and the nodes' directories on this machine. */
  inFiles(): Promise<AppliedCopy | undefined> {
    const { partitionSnapshots: snapshots, processControl } = this.#context;
    return this.#findFirst([
      ...this.#scope.dataDirs.map((path) => () => this.#inDirectory(path)),
      ...processControl.locations.map(
        ({ dataDir, name }) =>
          async () =>
            dataDir === undefined ? undefined : await this.#inDirectory(dataDir, name),
      ),
      async () => snapshots && (await this.#inSnapshots(snapshots)),
    ]);
  }

  inLogs(): Promise<AppliedCopy | undefined> {
    return this.#findFirst(this.#scope.logServers.map((address) => () => this.#onLogServer(address)));
  }

  async #findFirst(
    sources: readonly (() => Promise<AppliedCopy | undefined>)[],
  ): Promise<AppliedCopy | undefined> {
    for (const search of sources) {
      try {
        const found = await retry(this.#context.clock, READING, search);
        if (found !== undefined) return found;
      } catch (error) {
        if (!isFailure(error)) throw error;
        this.failures.add(causeOf(error));
      }
    }
    return undefined;
  }

  /** A leader logs only values of the metadata store, so the record need not have been committed. */
  async #onLogServer(address: string): Promise<AppliedCopy | undefined> {
    const { table, chains } = this.#scope.set;
    const { key, version } = this.#wanted;
    for (const partition of table?.partitions ?? []) {
      const log = { partition, segments: chains?.logs.get(partition.logId) ?? [] };
      for await (const logged of readLoggedRegisters(this.#context.cluster, address, log))
        if (logged.key === key && logged.value.version === version)
          return { value: logged.value, from: `log ${partition.logId}`, loggedAt: logged.loggedAt };
    }
    return undefined;
  }

  async #inSnapshots(snapshots: Repository): Promise<AppliedCopy | undefined> {
    const { table, nodes } = this.#scope.set;
    for (const { id } of table?.partitions ?? []) {
      const newest = await readNewest(snapshots, id);
      if (newest === undefined) continue;
      const metadataKey = `${id}/${newest.path}/metadata.json`;
      const metadata = (await snapshots.get(metadataKey)) ?? throwMissing(metadataKey);
      const files = decodeSnapshotFiles(metadata);
      if (!files.ok || decodeOwner(metadata) !== nodes?.fingerprint) continue;
      for (const { name, bytes, sharedKey = `${newest.path}/${name}` } of files.value) {
        const key = `${id}/${sharedKey}`;
        const value = await this.#inTable(key, openObject(snapshots, key, bytes));
        if (value !== undefined) return { value, from: `the snapshot of partition ${id}` };
      }
    }
    return undefined;
  }

  async #inDirectory(dataDir: string, nodeName?: string): Promise<AppliedCopy | undefined> {
    // A configured path may be that of another host.
    const nodeDir = await ignoreDrError(() => nodeDirectory(dataDir, nodeName), 'E_USAGE');
    if (nodeDir === undefined) return undefined;
    if ((await clusterMark(nodeDir)).fingerprint !== this.#scope.set.nodes?.fingerprint) return undefined;
    for (const store of await listPartitionStores(nodeDir).catch(throwUnreadable))
      for (const name of await readdir(store).catch(throwUnreadable)) {
        if (!name.endsWith('.sst')) continue;
        const value = await this.#inTable(join(store, name), await openFile(join(store, name)));
        if (value !== undefined) return { value, from: store };
      }
    return undefined;
  }

  async #inTable(name: string, file: TableFile): Promise<RegisterValue | undefined> {
    const { key, version } = this.#wanted;
    try {
      // The key of a variable is this prefix, the partition and the variable's number.
      for await (const { key: stored, value: bytes } of scanTable(file, Buffer.from('fs'))) {
        if (stored.readBigUInt64BE(stored.length - 8) !== VARIABLES[key]) continue;
        if (SERVICE_CODECS[key].decode(bytes)?.version === BigInt(version)) return { version, bytes };
      }
    } catch (error) {
      if (!(error instanceof RangeError)) throw error;
      this.unusable.add(`${name}: ${error.message}`);
    }
    return undefined;
  }
}

async function openFile(path: string): Promise<TableFile> {
  const { size } = await stat(path).catch(throwUnreadable);
  return {
    size,
    read: (start, length) =>
      buffer(createReadStream(path, { start, end: start + length - 1 })).catch(throwUnreadable),
  };
}

/** A store without ranged reads delivers the whole file, once. */
function openObject(repository: Repository, key: string, size: number): TableFile {
  let whole: Uint8Array | undefined;
  return {
    size,
    async read(from, length) {
      if (repository.getRange) return (await repository.getRange(key, { from, length })) ?? throwMissing(key);
      whole ??= (await repository.get(key)) ?? throwMissing(key);
      return whole.subarray(from, from + length);
    },
  };
}

function throwMissing(key: string): never {
  throw new PortError('notFound', { subject: `partitionSnapshots ${key}`, message: 'it does not exist' });
}

function throwUnreadable(cause: unknown): never {
  throw new PortError('unavailable', { subject: 'partition store', message: messageOf(cause), cause });
}
