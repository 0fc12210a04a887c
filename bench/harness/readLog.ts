import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type * as library from '../../src/api.ts';

/**
 * `node readLog.js CONFIG LOG` reads a whole log with the built library, as an application would. It prints
 * the total size of the entries.
 */
const [, , config = '', name = ''] = process.argv;
const entry = pathToFileURL(join(process.cwd(), 'dist', 'bundle', 'client.js'));
const { connect } = (await import(entry.href)) as typeof library;
const cluster = await connect({ config });
let bytes = 0;
for await (const { payload } of cluster.log(name).read()) bytes += payload.length;
await cluster.close();
process.stdout.write(`${bytes}\n`);
