import { metaStoreTraits } from '../../core/metaStoreKinds.ts';
import { durationText, momentText, plural } from '../../core/text.ts';
import { readRehearsal, type Site } from '../metastore/rehearsalRecord.ts';
import { type DoctorCheck, passed, warned } from './result.ts';

const CHECK = 'Rehearsal of the MetaStore recovery';
const ADVICE = 'run `vlog-dr drill shadow --rehearse-metastore`';
const DAY_MS = 24 * 60 * 60_000;

/** Rehearsing is optional, so only a rehearsal that failed is a warning. */
export async function checkLastRehearsal(config: Site, now: number): Promise<DoctorCheck[]> {
  if (!metaStoreTraits(config.metaStore.kind).isReplicated) return [];
  const record = await readRehearsal(config);
  if (record === undefined) return [passed(CHECK, `none from this machine yet; ${ADVICE}`)];
  if (record === 'unreadable') return [warned(CHECK, `its record cannot be read; ${ADVICE}`)];
  const summary = `${record.outcome} ${describeAge(record.at, now)}`;
  if (record.outcome === 'failed') return [warned(CHECK, `${summary}; ${ADVICE}`)];
  if (record.hasSameSettings) return [passed(CHECK, summary)];
  return [passed(CHECK, `${summary}, but with other \`metaStore\` settings; ${ADVICE}`)];
}

function describeAge(at: number, now: number): string {
  if (at > now) return `at ${momentText(at)}, which is in the future by this machine's clock`;
  const days = Math.floor((now - at) / DAY_MS);
  return `${days === 0 ? durationText(now - at) : plural(days, 'day')} ago`;
}
