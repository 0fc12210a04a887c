import { writeSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { reportStore } from './storeReport.ts';

/** Reads one request from each line of stdin, and prints its report followed by an empty line. */
for await (const request of createInterface(process.stdin)) {
  await reportStore(JSON.parse(request), (line) => writeSync(1, `${JSON.stringify(line)}\n`));
  writeSync(1, '\n');
}
