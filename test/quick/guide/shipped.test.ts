import { describe, expect, it } from 'vitest';
import { EXPLAINED } from '../../../src/core/findings/finding.ts';
import { codesIn } from '../../../src/guide/conditions.ts';
import type { Playbook } from '../../../src/guide/format.ts';
import { playbookText } from '../../../src/guide/text.ts';
import { shippedPlaybooks, shippedText } from '../../support/playbooks.ts';

const shipped = [...shippedPlaybooks()];
const byId = new Map(shipped.map(([, playbook]) => [playbook.id, playbook]));

it.each(Object.entries(EXPLAINED).filter(([, { playbook }]) => playbook !== undefined))(
  '%s names a playbook that exists and applies to it',
  (code, { playbook }) => {
    const found = byId.get(playbook ?? '');
    expect([...byId.keys()]).toContain(playbook);
    expect(codesIn(positive(found))).toContain(code);
  },
);

describe.each(shipped)('%s', (file, playbook) => {
  it('has an id that matches its file name', () => {
    expect(file).toBe(`${playbook.id}.yaml`);
  });

  it('is ASCII only, and prints no line longer than 100 characters', () => {
    expect(shippedText(file)).not.toMatch(/[^\n\x20-\x7e]/);
    const wide = playbookText(playbook)
      .split('\n')
      .filter((line) => line.length > 100);
    expect(wide).toEqual([]);
  });

  it('marks every command in an instruction, so that it is printed with the flags that select the cluster', () => {
    const instructions = playbook.steps.flatMap((step) => (step.do === 'manual' ? step.instruction : []));
    expect(instructions.join('\n')).not.toMatch(/^\s*vlog-dr |sandbox/m);
  });

  it('verifies the result of every rebuild, force, fence, admit and reconfigure step that it applies', () => {
    const applied = playbook.steps.filter((step) => step.do === 'run' && step.review === undefined);
    const unchecked = applied.filter(
      (step) =>
        step.do === 'run' && /^(rebuild|force|fence|admit|reconfigure)/.test(step.command) && !step.verify,
    );
    expect(unchecked).toEqual([]);
  });

  it('does not apply while there are two control planes, unless it is the playbook for that case', () => {
    const touches = playbook.steps.some((step) => step.do === 'run' && step.needs !== undefined);
    if (!touches || playbook.id === 'split-brain') return;
    const twoPlanes = playbook.drivers.includes('restate') ? ['WRONG_CLUSTER'] : ['FORK', 'CONTRADICTION'];
    expect(codesIn(playbook.appliesWhen.not)).toEqual(expect.arrayContaining(twoPlanes));
  });
});

/** Returns the playbook's `appliesWhen` condition without its `not` clause. */
function positive(playbook: Playbook | undefined): Playbook['appliesWhen'] {
  const { not: _, ...rest } = playbook?.appliesWhen ?? {};
  return rest as Playbook['appliesWhen'];
}
