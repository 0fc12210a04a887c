import { readdirSync, writeFileSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { EvidenceNodeWatch, type NodeProbe } from '../../../src/engines/restate/nodes/nodeWatch.ts';
import { silentReporter } from '../../../src/system/ports.ts';
import { VirtualClock } from '../../support/virtualClock.ts';

const NODE = { name: 'n1', address: 'http://n1.invalid:5122' };

let stateDir: string;
beforeEach(async () => {
  stateDir = await mkdtemp(join(tmpdir(), 'vlog-dr-watch-'));
});
afterEach(() => rm(stateDir, { recursive: true }));

/**
 * Sets up a remote node that answers. If `reply` is set, the operator is at a terminal and gives that reply.
 */
function setUp(operator: { readonly reply?: boolean; readonly onNote?: (text: string) => void } = {}) {
  const node = { answers: true, local: 'unknown' as Awaited<ReturnType<NodeProbe['localState']>> };
  const listener = { isOpen: true, hasAnnouncedShutdown: false, close: () => undefined };
  const confirm = vi.fn(async () => operator.reply ?? false);
  const watch = new EvidenceNodeWatch({
    probe: {
      answers: async () => node.answers,
      localState: async () => node.local,
      listenForShutdown: async () => listener,
    },
    clock: new VirtualClock(),
    reporter: { ...silentReporter, note: operator.onNote ?? (() => undefined) },
    prompter: { interactive: operator.reply !== undefined, confirm },
    stateDir,
  });
  return { node, listener, confirm, watch };
}

test('asks for nothing when local files show that the node is stopped', async () => {
  const { node, watch } = setUp();
  Object.assign(node, { answers: false, local: 'stopped' });
  const stop = vi.fn();
  await watch.ensureStopped(NODE, stop);
  expect(stop).not.toHaveBeenCalled();
});

test('accepts the shutdown announcement of a node once the node no longer answers', async () => {
  const { node, listener, confirm, watch } = setUp({ reply: false });
  await watch.ensureStopped(NODE, () => {
    Object.assign(listener, { isOpen: false, hasAnnouncedShutdown: true });
    node.answers = false;
  });
  expect(confirm).not.toHaveBeenCalled();
});

test('keeps waiting after a shutdown announcement while a process holds the directory', async () => {
  const { node, listener, watch } = setUp();
  const stopping = watch.ensureStopped(NODE, () => {
    listener.hasAnnouncedShutdown = true;
    Object.assign(node, { answers: false, local: 'running' });
  });
  await expect(stopping).rejects.toMatchObject({ failure: 'unavailable' });
});

test.each([true, false])('a disconnect does not prove a stop (node answered first: %s)', async (answers) => {
  const { node, listener, watch } = setUp({ reply: false });
  node.answers = answers;
  const stop = vi.fn(() => {
    listener.isOpen = false;
    node.answers = false;
  });
  await expect(watch.ensureStopped(NODE, stop)).rejects.toMatchObject({ code: 'E_CONSENT_MISSING' });
  expect(stop).toHaveBeenCalledOnce();
});

test('accepts the confirmation of an operator at a terminal', async () => {
  const { node, confirm, watch } = setUp({ reply: true });
  node.answers = false;
  await watch.ensureStopped(NODE, () => undefined);
  expect(confirm).toHaveBeenCalledOnce();
});

test('without a terminal, waits for the file that the operator is told to create', async () => {
  const onNote = vi.fn((text: string) => writeFileSync(/touch (\S+)$/.exec(text)?.[1] ?? '', ''));
  const { node, watch } = setUp({ onNote });
  node.answers = false;
  await watch.ensureStopped(NODE, () => undefined);
  expect(onNote).toHaveBeenCalledOnce();
  expect(readdirSync(stateDir)).toEqual([]);
});
