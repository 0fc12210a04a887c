import type { Assessment } from '../core/findings/assessment.ts';
import { EXPLAINED, type FindingCode } from '../core/findings/finding.ts';
import { describeService } from '../core/findings/service.ts';
import type { Guidance } from './results.ts';

/** Summarizes what is wrong and what still works. Pure. Expects the findings to be sorted worst first. */
export function summarize(assessment: Assessment): Guidance['situation'] {
  const { verdict, cluster, findings } = assessment;
  if (verdict === 'unreachable')
    return {
      wrong: `No server of ${cluster.name} is reachable, and neither is its MetaStore.`,
      works: 'Nothing is known.',
    };
  const works = describeService(assessment);
  const worst = findings.find((finding) => finding.severity !== 'info');
  if (worst === undefined) return { wrong: `Nothing is wrong with ${cluster.name}.`, works };
  const explained = EXPLAINED[worst.code as FindingCode];
  const { summary: wrong, doNot } = (cluster.engine === 'restate' && explained.onRestate) || explained;
  return { wrong, works, ...(doNot !== undefined && { doNot }) };
}
