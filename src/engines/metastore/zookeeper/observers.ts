import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { SurvivorSource, UnreadData } from '../admin.ts';
import type { ReadFile } from '../hosts/product.ts';

/** An observer has all data of the ensemble, but no vote. The configuration of vlog-dr does not list it. */
export interface Observer {
  readonly myid: number;
  readonly host: string;
}

const OBSERVER = /^[ \t]*server\.(\d+)[ \t]*=[ \t]*\[?([^|;\]\s]+?)\]?:\d+:\d+\S*:observer\b/gm;

/** Finds the observers in the text of a `zoo.cfg`, and in the dynamic configuration that it names. */
export async function readObservers(config: string, read: ReadFile): Promise<Observer[]> {
  const [, dynamicFile] = /^[ \t]*dynamicConfigFile[ \t]*=[ \t]*(.*\S)/m.exec(config) ?? [];
  const dynamic = dynamicFile === undefined ? undefined : await read(dynamicFile);
  return [...(dynamic ?? config).matchAll(OBSERVER)].map(([, myid, host = '']) => ({
    myid: Number(myid),
    host,
  }));
}

export function readLocalFile(path: string): Promise<string | undefined> {
  return readFile(path, 'utf8').catch(() => undefined);
}

/** A running observer joins the new ensemble by itself, and drops its data. A copy is recognised by its `myid`. */
export async function listUnread(
  observers: readonly Observer[],
  given: readonly SurvivorSource[],
): Promise<UnreadData[]> {
  const copied = await Promise.all(
    given.map(async ({ name }) => Number(await readLocalFile(join(name, 'myid')))),
  );
  return [...new Map(observers.map(({ myid, host }) => [myid, host]))]
    .filter(([myid]) => !copied.includes(myid))
    .map(([myid, host]) => ({
      name: `server.${myid}`,
      problem:
        `The observer server.${myid} on ${host} may have the latest data, and drops it when it joins the new ` +
        'ensemble. To use that data, copy its data directory with its `myid` and its logs, and pass the copy with --data-dir.',
    }));
}
