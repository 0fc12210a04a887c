#!/usr/bin/env node
import module from 'node:module';
import { join } from 'node:path';

// An older Node would fail partway through a command, with a confusing error.
const [major, minor, patch] = process.versions.node.split('.').map(Number);
const isNewEnough = major > 20 || (major === 20 && (minor > 18 || (minor === 18 && patch >= 1)));
if (!isNewEnough) {
  process.stderr.write(`vlog-dr needs Node.js 20.18.1 or newer; this is ${process.versions.node}.\n`);
  process.exit(2);
}

// Node has a compile cache from version 22.8 on. Its default is in /tmp, where other users could plant code.
const { XDG_CACHE_HOME, HOME } = process.env;
const caches = XDG_CACHE_HOME || (HOME && join(HOME, '.cache'));
if (caches) module.enableCompileCache?.(join(caches, 'vlog-dr'));

const { runAsProcess } = module.createRequire(import.meta.url)('../dist/bundle/main.cjs');
await runAsProcess(process.argv.slice(2));
