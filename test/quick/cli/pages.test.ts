import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { assessmentPage } from '../../../src/commands/assess/page/page.ts';
import { fenced, list, report, section, table } from '../../../src/core/markdown.ts';
import { saying } from '../../support/assessment.ts';

const tagsOf = (page: string) => [...page.matchAll(/<\/?([a-z0-9]+)/gi)].map(([tag]) => tag);

describe('an HTML page', () => {
  const plain = tagsOf(assessmentPage(saying('plain')));

  it('has no script, and its security policy blocks all external resources', () => {
    const page = assessmentPage(saying('plain'));
    expect(plain).not.toContain('<script');
    expect(page).toContain("default-src 'none'");
    expect(page).not.toMatch(/\b(src|href)="(?!data:)/);
  });

  it.each([
    '<script>alert(1)</script>',
    '"><img src=x onerror=alert(1)>',
    "' onload='alert(1)",
    '</style><b>',
    '</title><i>',
    '\u001b[2J<b>',
    'a ` < ` b',
  ])('escapes the text %j', (text) => {
    const withoutCode = (tags: readonly string[]) => tags.filter((tag) => !/code|title|wbr/.test(tag));
    expect(withoutCode(tagsOf(assessmentPage(saying(text))))).toEqual(withoutCode(plain));
  });

  it('escapes arbitrary text', () => {
    // The page itself marks code, and the places where a long word may break.
    const known = new Set([...plain, '<code', '</code', '<wbr']);
    fc.assert(
      fc.property(fc.string({ unit: 'binary' }), (text) => {
        expect(tagsOf(assessmentPage(saying(text))).filter((tag) => !known.has(tag))).toEqual([]);
      }),
      { numRuns: 200, examples: [['\0'.repeat(6)], ['`a`']] },
    );
  });
});

describe('markdown', () => {
  it('escapes text that would form a heading, a table row or markup', () => {
    const text = 'a | b\n# c <i> *d* _e_ [f](g) `h|i`';
    const page = report(text, section(text, list([text]), table([text], [[text]])));
    expect(page.split('\n').filter((line) => line.startsWith('#'))).toHaveLength(2);
    expect(page).not.toMatch(/(?<!\\)<i>|(?<!\\)\*d|(?<!\\)\[f/);
    // The table has one column, so a pipe in the text must be escaped or it would add a cell.
    expect(page.split('\n').filter((line) => /^\| a (?!\\\|)/.test(line))).toEqual([]);
  });

  it('uses a longer code fence if the text contains one', () => {
    expect(fenced('before\n```\nafter')).toBe('````\nbefore\n```\nafter\n````');
  });

  it('omits an empty section', () => {
    expect(report('title', section('nothing', list([]), table(['a'], [])))).toBe('# title\n');
  });
});
