import { readdirSync, readFileSync } from 'node:fs';
import { COMMAND_TABLE } from '../../src/commandTable.ts';
import type { Playbook } from '../../src/guide/format.ts';
import { playbookCommands } from '../../src/guide/library.ts';
import { parsePlaybook } from '../../src/guide/parse.ts';

const DIRECTORY = new URL('../../playbooks/', import.meta.url);

/** The playbooks that come with the program, by the name of their file. */
export function shippedPlaybooks(): ReadonlyMap<string, Playbook> {
  return new Map(
    readdirSync(DIRECTORY).map((file): [string, Playbook] => {
      const { playbook, problems } = parsePlaybook(shippedText(file), playbookCommands(COMMAND_TABLE));
      if (playbook === undefined) throw new Error(`${file}: ${JSON.stringify(problems)}`);
      return [file, playbook];
    }),
  );
}

export function shippedText(file: string): string {
  return readFileSync(new URL(file, DIRECTORY), 'utf8');
}
