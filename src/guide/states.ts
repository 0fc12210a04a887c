import { grouped } from '../core/compare.ts';
import type { Assessment } from '../core/findings/assessment.ts';
import { describeService } from '../core/findings/service.ts';
import { nameServerState } from '../core/findings/stateNames.ts';
import { inflect, listed, listOf, names } from '../core/text.ts';
import type { DownMember } from '../engines/metastore/downMembers.ts';
import type { DecideStep } from './format.ts';

const SERVER_STATES = {
  ok: 'answers',
  unreachable: 'UNREACHABLE',
  'no access': 'answers, but cannot be used',
  stale: 'answers, but has missed a recovery',
  foreign: 'belongs to another cluster',
  unadmitted: 'answers with a new, empty disk',
  retired: 'retired',
  waiting: 'answers, but has not joined the cluster',
} as const;

/** The state of each member or server, which the operator needs in order to say whether it is lost. */
export function statesText(
  of: NonNullable<DecideStep['show']>,
  assessment: Assessment,
  downMembers: readonly DownMember[] = [],
): string {
  // The members of Restate's own metadata store are its nodes.
  const hasMembers = of === 'members' && assessment.metaStore.members.length > 0;
  const lines = hasMembers ? describeMembers(assessment) : describeServers(assessment);
  for (const [hasData, own] of grouped(downMembers, (one) => one.hasData)) {
    const hosts = `${inflect(own.length, 'host')} of ${listed(own.map(({ name }) => name))}`;
    if (hasData !== undefined)
      lines.push(
        `The ${hosts} ${inflect(own.length, 'has', 'have')} ${hasData ? 'a data directory' : 'no data'}.`,
      );
  }
  return ['  As seen from this machine:', ...lines.map((line) => `  - ${line}`)].join('\n');
}

function describeMembers({ metaStore }: Assessment): string[] {
  return metaStore.members.map(({ id, endpoint, state, detail }) => {
    const name = endpoint.includes(id) ? endpoint : `${id} at ${endpoint}`;
    return describe(
      name,
      state === 'ok' ? 'answers' : 'NOT SERVING',
      detail?.replaceAll(`${endpoint}: `, ''),
    );
  });
}

function describeServers({ logServers }: Assessment): string[] {
  const inService = logServers.filter(({ state }) => state !== 'retired');
  const healthy = inService.filter(({ state }) => state === 'ok').map(({ id }) => id);
  return listOf(
    ...inService
      .filter(({ state }) => state !== 'ok')
      .map((server) => {
        const { id, location, detail, node } = server;
        const state = SERVER_STATES[nameServerState(server)];
        return describe(location ? `${id} in ${location}` : id, state, node?.signOfLife ?? detail);
      }),
    healthy.length > 0 && `${names(healthy)}: ${inflect(healthy.length, 'answers', 'answer')}`,
  );
}

function describe(name: string, state: string, detail: string | undefined): string {
  return detail === undefined ? `${name}: ${state}` : `${name}: ${state} (${toPlainCauses(detail)})`;
}

const PLAIN_CAUSES: readonly (readonly [RegExp, string])[] = [
  [/ECONNREFUSED/, 'connection refused'],
  [/EHOSTUNREACH|ENETUNREACH/, 'no route to the host'],
  [/ENOTFOUND/, 'unknown host name'],
  [/aborted due to timeout|DEADLINE_EXCEEDED/, 'timeout'],
];

/** `assess --json` has the errors as the libraries report them. */
function toPlainCauses(detail: string): string {
  const toPlain = (part: string): string => PLAIN_CAUSES.find(([pattern]) => pattern.test(part))?.[1] ?? part;
  return detail.split('; ').map(toPlain).join('; ');
}

export function withPlainCauses(message: string): string {
  return message.replace(/\(([^()]*)\)/g, (_, detail: string) => `(${toPlainCauses(detail)})`);
}

/** Critical findings that concern old entries or the backups, and do not keep a client from working. */
const NOT_OF_SERVICE = ['SEGMENT_LOST', 'SEGMENT_UNREADABLE', 'COPIES_UNRECORDED', 'WRONG_REPOSITORY'];

/** Says that clients can work again. Returns `undefined` unless the assessment shows that. */
export function describeServiceBack(assessment: Assessment): string | undefined {
  const { metaStore, logs, partitions = [], findings } = assessment;
  const isServing =
    metaStore.health !== 'lost' &&
    logs.length > 0 &&
    logs.every(({ writable }) => writable) &&
    partitions.every(({ answers }) => answers === 'yes') &&
    findings.every(({ code }) => code !== 'SERVICES_NONE' && code !== 'SERVICES_MISSING') &&
    findings.every(({ severity, code }) => severity !== 'critical' || NOT_OF_SERVICE.includes(code));
  return isServing ? `Service is back. ${describeService(assessment)}` : undefined;
}
