import { readFile } from 'node:fs/promises';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { assessmentPage } from '../../../../src/commands/assess/page/page.ts';
import { saying } from '../../../support/assessment.ts';
import { Reader } from '../../../support/browser.ts';
import { CliSandbox } from '../../../support/cli.ts';
import { describeWith, requireProgram } from '../../../support/programs.ts';

/**
 * Long user-chosen names: one with many places for a line break, one with none, and a command that contains
 * such a name.
 */
const LONG = [
  'orders_eu-west-1_production-cluster-with-a-name-that-someone-chose-0123456789abc',
  '0123456789abcdef'.repeat(5),
  `\`vlog-dr retire ${'0123456789abcdef'.repeat(5)} --destroyed --accept-loss 1\``,
].join(' ');

describeWith('chromium', 'the page of `assess`, in a real browser', () => {
  let sandbox: CliSandbox;
  let reader: Reader;
  const pages = new Map<string, string>();

  beforeAll(async () => {
    sandbox = await CliSandbox.up('--servers', '5', '--logs', '2');
    reader = await Reader.open(requireProgram('chromium') ?? '');
    await sandbox.must(0, 'sandbox', 'load', '--entries', '600', '--reconfigure-every', '100');
    await sandbox.must(0, 'sandbox', 'kill', 's2');
    await sandbox.must(0, 'sandbox', 'lose-metastore');
    const file = sandbox.file('assessment.html');
    await sandbox.here(3, ['assess', '--html', file]);
    pages.set('assess', await readFile(file, 'utf8'));
    pages.set('long names', assessmentPage(saying(LONG)));
  });
  afterAll(async () => {
    await reader?.close();
    await sandbox?.down();
  });

  for (const name of ['assess', 'long names']) {
    it(`${name}: renders without requests, errors or overflow, in light and dark mode, wide and narrow`, async () => {
      const page = pages.get(name) ?? '';
      const backgrounds = [];
      for (const colorScheme of ['light', 'dark'] as const) {
        for (const width of [1200, 390]) {
          const seen = await reader.observe(page, { width, colorScheme });
          const { requests, complaints, overflows, brokenFigures, cut } = seen;
          expect({ requests, complaints, overflows, brokenFigures, cut }).toEqual({
            requests: [],
            complaints: [],
            overflows: false,
            brokenFigures: 0,
            cut: [],
          });
          expect(seen.figures).toBeGreaterThan(0);
          backgrounds.push(seen.background);
        }
      }
      expect(new Set(backgrounds).size).toBe(2);
    });

    it(`${name}: can be printed`, async () => {
      const pdf = await reader.print(pages.get(name) ?? '');
      expect(pdf.subarray(0, 5).toString()).toBe('%PDF-');
    });
  }
});
