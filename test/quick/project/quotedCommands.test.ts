import { readdirSync, readFileSync } from 'node:fs';
import { expect, test } from 'vitest';

const PROGRAMS =
  'vlog-dr|restatectl|restate|etcdctl|kubectl|docker|systemctl|chmod|chown|ls|cat|mv|rm|curl|export';
/** A command in a template: between backticks, or after a prompt. */
const COMMAND = new RegExp(`(?:\\\\\`|\\$ )(?:${PROGRAMS}) ((?:[^\`\\n]|\`[^\`\\n]*\`\\))*)`, 'g');
/** Quoted values, constants, and the ids whose schemas allow no character that a shell would act on. */
const SAFE = /^shellText\(|^[A-Z_]+(\[|$)|(^|\.)(logId|logletId|runId|serverId|clusterId)$/;

test('every value in a printed command is quoted', () => {
  const files = readdirSync('src', { recursive: true, encoding: 'utf8' }).filter((file) =>
    file.endsWith('.ts'),
  );
  const values = files.flatMap((file) =>
    [...readFileSync(`src/${file}`, 'utf8').matchAll(COMMAND)].flatMap(([, words]) =>
      [...words.matchAll(/\$\{([^}]*)\}/g)].map(([, value]) => ({ file, value })),
    ),
  );
  // The drivers of hosts build scripts, whose values are quoted earlier.
  const ofFlags = files
    .filter((file) => !file.includes('/hosts/'))
    .flatMap((file) =>
      [...readFileSync(`src/${file}`, 'utf8').matchAll(/--[a-z-]+ \$\{([^}]*)\}/g)].map(([, value]) => ({
        file,
        value,
      })),
    );
  expect(values.length).toBeGreaterThan(50);
  expect([...values, ...ofFlags].filter(({ value }) => !SAFE.test(value))).toEqual([]);
});
