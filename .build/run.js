// Runs a TypeScript tool from the checkout: `node .build/run.js FILE [ARGUMENT...]`.
import { pathToFileURL } from 'node:url';
import { compileTemporarily } from './compile.js';

// The tool sees the same arguments as if Node had started it.
process.argv.splice(1, 1);
await import(pathToFileURL(await compileTemporarily(process.argv[1])).href);
