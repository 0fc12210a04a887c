import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { readMarker } from '../../../src/engines/restate/nodes/marker.ts';

/**
 * The start of the SST file that holds the storage marker of a Restate 1.6.2 log-server after its second
 * start.
 */
const TABLE =
  'wQEotS/9IMEtBADiRxseUG11kOofcDQ1nNpkpptfao+y6KUFkiYc41HDrEwB//X/Jws1Xr3Yw61x1L6dUBHFCaNcLKLfRo2V/CqjQ8JHigwoIZMVFKBfCAHlv16gjyzMmR/zwTHHbjmNNU+/pd5SiaZSq8Sa+wM9ZGAeCAAgzByTEsBOcSssgucAnAbCZeANB2l9XWhMEgCAgAEggICAQACCAYAAMADCDAEAAEFES0XgAJSSAABEhCAQAAAYCAkJAOAABGBAoACgCBAECABAVZkAAwCB/wAYAAAAExkEhQAOc3RvcmFnZS1tYXJrZXIA';

/** The beginning of a log of Restate 1.7, in which `05:05` is written once. */
const LOG =
  'AAAAAAAAAAAAAAAAAAAAAAAAKLUv/SBUhQIAooQRGHBVHfw2Ydw2MrL/VX2jFyjjp6g6V/A3GQE9lmO81vEW6rE13Cbe1FixPo2NQI/tnyixnsJFAe2d+W6SK/1OfIZAyEyUKAIAqwtwAFg=';
const MARK = 'storage-marker6{"id":3,"created_at":"2026-12-17T13:13:15.7Z"}';

let dir: string;
beforeEach(async () => {
  dir = await mkdtemp(join(tmpdir(), 'vlog-dr-marker-'));
  await mkdir(join(dir, 'n1', 'log-store'), { recursive: true });
});
afterEach(() => rm(dir, { recursive: true }));

test.each<[string, string, string | Buffer, number]>([
  ['as text', '000004.log', `x${MARK}x`, 3],
  ['compressed in a log', '000004.log', Buffer.from(LOG, 'base64'), 3],
  ['compressed in a table', '000009.sst', Buffer.from(TABLE, 'base64'), 2],
  ['next to similar records', '000004.log', `${MARK} {"id":5,"created_at":"2026-12-17"}`, 3],
])('finds the node id in the log-store when it is stored %s', async (_, file, content, nodeId) => {
  await writeFile(join(dir, 'n1', 'log-store', file), content);
  expect(await readMarker(dir)).toMatchObject({ nodeId, nodeName: 'n1' });
});
