import { readFile } from 'node:fs/promises';
import { stripVTControlCharacters } from 'node:util';
import { realClock } from '../../realClock.ts';
import type { RestateSandbox } from '../../restate.ts';

const EXITED_WHILE_JOINING =
  /Failed initializing the node\s+Caused by:\s+(.*)[\s\S]*?terminated with exit code 1/g;

/**
 * A node exits if etcd has no quorum at the moment at which the node joins. This restarts such a node while `work`
 * runs, as a service manager would, so that the chains can still be judged. It describes each exit in `exits`.
 */
export async function supervise<T>(sandbox: RestateSandbox, exits: string[], work: Promise<T>): Promise<T> {
  const { cli, names } = sandbox;
  let isDone = false;
  const watch = async () => {
    for (; !isDone; await realClock.sleep(500))
      for (const name of names) {
        const output = await readFile(cli.file('output', `${name}.txt`), 'utf8').catch(() => '');
        const known = exits.filter((exit) => exit.startsWith(name)).length;
        const cause = [...stripVTControlCharacters(output).matchAll(EXITED_WHILE_JOINING)][known]?.[1];
        if (cause === undefined) continue;
        exits.push(`${name}: ${cause}`);
        await cli.run(['sandbox', 'kill', name]);
        await cli.run(['sandbox', 'start', name]);
      }
  };
  const working = work.finally(() => {
    isDone = true;
  });
  return (await Promise.all([working, watch()]))[0];
}
