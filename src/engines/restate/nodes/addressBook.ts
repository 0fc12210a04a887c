import { join } from 'node:path';
import { z } from 'zod';
import { tryDecodeJson } from '../../../core/codec/chain.ts';
import { ignoreDrError } from '../../../core/errors.ts';
import { listAnswered, type NodeEvidence } from '../../../core/restate/evidence.ts';
import { NODES } from '../../../core/restate/values.ts';
import { succeeds } from '../../../system/durableFile.ts';
import { replaceFileAt } from '../../../system/files.ts';
import { readText } from '../../../system/input.ts';
import type { RestateClient } from '../client/client.ts';
import { observeNode, readIdent } from '../client/nodes.ts';
import { decodedOrUndefined, decodeNodes } from '../format/decode.ts';

const bookSchema = z.object({ addresses: z.array(z.string()) });

/**
 * The addresses at which the nodes of one cluster have answered, in the state directory. Nodes are added and
 * replaced while the configuration stays the same, so all the addresses that it lists may be dead one day.
 * The file is only a hint: if it is lost or cannot be written, nothing fails.
 */
export class AddressBook {
  readonly #file: string;
  readonly #fingerprint: bigint;

  constructor(stateDir: string, fingerprint: bigint) {
    this.#file = join(stateDir, 'nodes', `${fingerprint}.json`);
    this.#fingerprint = fingerprint;
  }

  /** Returns the remembered addresses at which members answer, unless a configured address answers. */
  async recall(client: RestateClient, configured: readonly string[]): Promise<readonly string[]> {
    if ((await this.list()).length === 0) return [];
    const idents = configured.map((address) => readIdent(client, address));
    if (await succeeds(Promise.any(idents))) return [];
    return await this.findMembers(client, new Set());
  }

  /** Returns the remembered addresses at which members answer. It skips those that the caller has tried. */
  async findMembers(client: RestateClient, tried: ReadonlySet<string>): Promise<readonly string[]> {
    const others = (await this.list()).filter((address) => !tried.has(address));
    return this.#selectMembers(await Promise.all(others.map((address) => observeNode(client, address))));
  }

  async list(): Promise<readonly string[]> {
    const text = await readText(this.#file).catch(() => '');
    return tryDecodeJson(bookSchema, text)?.addresses ?? [];
  }

  /** Returns the addresses that answered as members of this cluster. Another cluster may have taken one over. */
  #selectMembers(observed: readonly NodeEvidence[]): string[] {
    return listAnswered(observed)
      .filter(
        ({ caches }) => decodedOrUndefined(caches.get(NODES), decodeNodes)?.fingerprint === this.#fingerprint,
      )
      .map(({ address }) => address);
  }

  /** Adds the members that are not configured, and forgets the addresses that the cluster no longer has. */
  async update(observed: readonly NodeEvidence[], configured: readonly string[]): Promise<void> {
    const members = this.#selectMembers(observed);
    if (members.length === 0) return;
    const before = await this.list();
    const retained = before.filter((known) => observed.some(({ address }) => address === known));
    const addresses = [...new Set([...retained, ...members])].filter((one) => !configured.includes(one));
    if (addresses.join() === before.join()) return;
    await ignoreDrError(() => replaceFileAt(this.#file, JSON.stringify({ addresses })), 'E_DISK');
  }
}
