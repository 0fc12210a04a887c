import { z } from 'zod';
import { UNTIL_FIRST_PROBLEM } from '../../../core/codec/common.ts';
import { parseJson } from '../../../core/codec/json.ts';
import { largest } from '../../../core/compare.ts';
import { attempt, causeOf, DrError, isPortError, messageOf } from '../../../core/errors.ts';
import { SEED_AGAIN } from '../../../core/restate/standby/standby.ts';
import { listOf } from '../../../core/text.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import { pollUntil } from '../../../system/retry.ts';
import { usableAdmins } from '../client/adminApi.ts';
import type { RestateCluster } from '../cluster.ts';
import type { Standby } from './context.ts';
import { observeLiveFit, readOutgrown } from './fit.ts';
import { Replicator } from './replicator.ts';
import { requireState } from './state.ts';

/** The evidence that a switchover collects before it seals production permanently. */

const CALL_MS = 10_000;
const DEPLOYMENTS_AT_A_TIME = 8;
/** Production is paused during these waits. */
const APPLYING = { forMs: 30_000, everyMs: 25 };

/** Lists the reasons why production's application would not work on the standby. */
export async function findMisfits(standby: RestateCluster, production: RestateCluster): Promise<string[]> {
  const [{ outgrown, problems }, unreachable] = await Promise.all([
    observeLiveFit(standby, production),
    findUncallable(standby, production),
  ]);
  return listOf(outgrown !== undefined && `${outgrown} ${SEED_AGAIN}`, ...problems, ...unreachable);
}

const deploymentsSchema = z.object({
  deployments: z.array(
    z.object({
      id: z.string(),
      uri: z.string().optional(),
      arn: z.string().optional(),
      assume_role_arn: z.string().nullish(),
      http_version: z.string().optional(),
      additional_headers: z.unknown().optional(),
      auth: z.unknown().optional(),
    }),
  ),
});

/**
 * Has the standby discover each deployment in a dry run, which runs no handler. The request is signed and routed
 * like a call, so it also reveals a wrong key or a firewall. A deployment that production cannot call either is
 * no reason to refuse.
 */
async function findUncallable(standby: RestateCluster, production: RestateCluster): Promise<string[]> {
  const [ofStandby, ofProduction] = await Promise.all([openAdmin(standby), openAdmin(production)]);
  if (ofStandby === undefined || ofProduction === undefined)
    return [
      `The admin API of ${ofStandby ? 'production' : 'the standby'} is unreachable from this machine, so the ` +
        'deployments cannot be tested. `vlog-dr doctor` shows its addresses.',
    ];
  const listing = await ofProduction();
  const parsed = deploymentsSchema.safeParse(
    listing.status === 200 ? parseJson(listing.text) : undefined,
    UNTIL_FIRST_PROBLEM,
  );
  if (!parsed.success) return [`Production did not list its deployments (${describeReply(listing)}).`];
  const problems = await TaskPool.each(parsed.data.deployments, DEPLOYMENTS_AT_A_TIME, async (deployment) => {
    const { id, http_version: version, ...address } = deployment;
    const request = { ...address, use_http_11: version === 'HTTP/1.1', force: true, dry_run: true };
    const reply = await ofStandby(request);
    if (isSuccess(reply) || !isSuccess(await ofProduction(request))) return [];
    return [
      `Production can call deployment ${id}, but the standby cannot (${describeReply(reply)}). Check the ` +
        'standby’s signing key and its network; its nodes log the cause.',
    ];
  });
  return problems.flat();
}

interface Reply {
  /** Absent if no response arrived. */
  readonly status?: number;
  readonly text: string;
}

function isSuccess({ status }: Reply): boolean {
  return status !== undefined && status < 300;
}

/** The body of a response may quote a deployment's address or headers, which can be secret. */
function describeReply({ status, text }: Reply): string {
  if (status === undefined) return text;
  const code = /\bMETA\d{4}\b/.exec(text)?.[0];
  return `its admin API answered with status ${status}${code === undefined ? '' : ` and code ${code}`}`;
}

/** Returns a function that lists the deployments or, given a request, registers one. */
async function openAdmin(
  cluster: RestateCluster,
): Promise<((request?: object) => Promise<Reply>) | undefined> {
  const [address] = usableAdmins(await cluster.admins());
  if (address === undefined) return undefined;
  return (request) =>
    cluster
      .requestAdmin(address, {
        method: request === undefined ? 'GET' : 'POST',
        path: '/deployments',
        headers: { 'content-type': 'application/json' },
        ...(request && { body: JSON.stringify(request) }),
        timeoutMs: CALL_MS,
      })
      .catch((error: unknown) => ({ text: messageOf(error) }));
}

/**
 * Feeds the standby up to the ends of the paused production, and waits until it has applied every record. It
 * only moves the standby to a consistent cut, as the follower does, so production can still be resumed afterwards.
 */
export async function awaitApplied(standby: Standby, ends: ReadonlyMap<number, bigint>): Promise<void> {
  const { cluster, clock } = standby;
  let isFed = false;
  const feed = async (): Promise<void> => {
    if (isFed) return;
    const replicator = new Replicator(standby, await requireState(cluster));
    const isShort = (): boolean =>
      replicator.state.cut.logs.some(({ logId, end }) => end < (ends.get(logId) ?? 0n));
    for (let hasMore = true; hasMore && isShort(); ) ({ hasMore } = await replicator.advance(ends));
    await replicator.feed();
    isFed = !isShort();
  };
  const listBehind = async (): Promise<string[]> => {
    const replicas = (await cluster.replicas()) ?? [];
    return [...ends].flatMap(([logId, end]) => {
      const own = replicas.filter(({ partitionId, broken }) => partitionId === logId && broken === undefined);
      if (own.length === 0) return `${logId} (not running)`;
      const applied = own.map(({ appliedLsn }) => appliedLsn).reduce(largest);
      return applied >= end - 1n ? [] : `${logId} (at LSN ${applied} of ${end - 1n})`;
    });
  };
  let failure = '';
  const round = async (): Promise<string[]> => {
    // The follower may be feeding the same records, and then one of the two has to start again.
    const fed = await attempt(feed);
    failure = isPortError(fed) ? ` ${causeOf(fed)}` : '';
    return await listBehind();
  };
  const behind = await pollUntil(clock, APPLYING, round, ({ length }) => length === 0);
  // The last records may be the first that the standby applies differently.
  const outgrown = await readOutgrown(cluster);
  if (outgrown !== undefined) throw new DrError('E_STANDBY', { message: outgrown, hint: SEED_AGAIN });
  if (behind.length === 0) return;
  throw new DrError('E_STANDBY', {
    message: `The standby did not apply every record of these partitions in time: ${behind.join(', ')}.${failure}`,
    hint: 'Check the output of the standby’s nodes, and run `vlog-dr standby status`.',
  });
}
