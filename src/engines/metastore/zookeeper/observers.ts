import { ignorePortError } from '../../../core/errors.ts';
import type { ZooKeeperMetaStoreOptions } from '../../../log/metastore/zookeeper/zooKeeperMetaStore.ts';
import type { ZooKeeperSession } from '../../../log/zookeeper/session.ts';
import { readText } from '../../../system/input.ts';
import type { NonVoter } from '../admin.ts';
import type { ReadFile } from '../hosts/product.ts';
import type { Voter } from '../memberList/memberList.ts';
import { parseVoters } from '../memberList/zookeeper.ts';
import { withSession } from './survivors.ts';

/** An observer has all data of the ensemble, but no vote. The configuration of vlog-dr does not list it. */
export interface Observer {
  readonly myid: number;
  readonly host: string;
}

const SERVER = /^[ \t]*server\.(\d+)[ \t]*=[ \t]*\[?([^|;\]\s]+?)\]?:\d+:\d+(\S*)/gm;

/** Finds the observers in the text of a `zoo.cfg`, and in the dynamic configuration that it names. */
export async function readObservers(config: string, read: ReadFile): Promise<Observer[]> {
  return (await readServers(config, read)).observers;
}

export async function readServers(
  config: string,
  read: ReadFile,
): Promise<{ observers: Observer[]; voters: Voter[] }> {
  const [, dynamicFile] = /^[ \t]*dynamicConfigFile[ \t]*=[ \t]*(.*\S)/m.exec(config) ?? [];
  const dynamic = dynamicFile === undefined ? undefined : await read(dynamicFile);
  const lines = [...(dynamic ?? config).matchAll(SERVER)].map(([, myid, host = '', rest = '']) => ({
    server: { myid: Number(myid), host },
    isObserver: /:observer\b/.test(rest),
  }));
  return {
    observers: lines.flatMap(({ server, isObserver }) => (isObserver ? server : [])),
    voters: lines.flatMap(({ server, isObserver }) =>
      isObserver ? [] : { name: `server.${server.myid}`, address: server.host },
    ),
  };
}

export function readLocalFile(path: string): Promise<string | undefined> {
  return readText(path).catch(() => undefined);
}

export function toNonVoter({ myid, host }: Observer): NonVoter {
  return { name: `server.${myid}`, address: host };
}

/** Reads the ensemble's own record of its members, which a copy of its data has too. */
export async function readRecordedMembers(
  options: ZooKeeperMetaStoreOptions,
): Promise<{ readonly nonVoters: NonVoter[]; readonly voters: Voter[] }> {
  const read = (session: ZooKeeperSession) =>
    ignorePortError(() => session.get('/zookeeper/config'), 'denied');
  const text = Buffer.from((await withSession(options, read, ''))?.data ?? []).toString();
  const observers = await readObservers(text, async () => undefined);
  return { nonVoters: observers.map(toNonVoter), voters: parseVoters(text) };
}
