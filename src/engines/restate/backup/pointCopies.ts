import { z } from 'zod';
import { type Frozen, intervalSchema, logIdSchema, positionSchema } from '../../../core/codec/common.ts';
import { type LogId, logId, type Position, type ServerId } from '../../../core/ids.ts';
import { logsAtPoint } from '../../../core/restate/rebuild/atPoint.ts';
import type { FoundSet } from '../../../core/restate/sets.ts';
import { listLogletIds, toNodeId } from '../../../core/restate/values.ts';
import { ranges } from '../../../core/text.ts';
import { decodeRegisters } from '../../../repository/restate/registerSet.ts';
import type { RestatePoint } from '../../../repository/restorePoint.ts';
import type { RestateCluster } from '../cluster.ts';
import { decodeSet } from '../format/decode.ts';
import { observeLoglets } from '../observe/observeLogs.ts';

/** A point gets its digest when it is written. */
export type UnwrittenPoint = Omit<RestatePoint, 'digest'>;

interface HeldLogs {
  readonly logs: readonly HeldLog[];
  /** The addresses that did not answer, or whose answer was incomplete. */
  readonly silent: readonly string[];
}

interface CopiesRequest {
  readonly point: UnwrittenPoint;
  readonly copies: readonly { readonly id: ServerId; readonly address: string }[];
  readonly logs: readonly { readonly logId: LogId; readonly from: Position }[];
  /** If given, only these loglets are listed record by record. The others are taken to have no holes. */
  readonly toList?: ReadonlySet<bigint>;
}

/**
 * Finds which records up to a point these nodes hold. It queries their log-servers record by record, whether
 * the nodes have joined or are still waiting for a metadata store.
 */
export async function askForCopies(
  cluster: RestateCluster,
  { point, copies, logs, toList }: CopiesRequest,
): Promise<HeldLogs> {
  const { chains, nodes } = setOf(point);
  if (chains === undefined || nodes === undefined) throw new Error(`restore point ${point.id} is incomplete`);
  const addresses = copies.map(({ address }) => address);
  const known = listLogletIds(chains);
  const answers = await observeLoglets(cluster, addresses, {
    known,
    isWhole: true,
    ...(toList && { toList }),
  });
  const stored = new Map(
    copies.flatMap(({ id, address }) => {
      const answer = answers.get(address);
      return answer === undefined ? [] : [[toNodeId(id), answer]];
    }),
  );
  const from = new Map(logs.map((log) => [Number(log.logId), log.from]));
  return {
    logs: logsAtPoint(chains, { nodes: nodes.nodes, stored }, from).map((log) => ({
      ...log,
      logId: logId(String(log.logId)),
    })),
    silent: addresses.filter((address) => !answers.has(address)),
  };
}

/** Formats the missing records of each incomplete log, such as `log 0: 12 to 40`. */
export function lackingText(logs: readonly HeldLog[]): string[] {
  return logs
    .filter(({ missing }) => missing.length > 0)
    .map(({ logId: id, missing }) => `log ${id}: ${ranges(missing)}`);
}

export function setOf(point: UnwrittenPoint): FoundSet {
  return decodeSet('backup', `restore point ${point.name ?? point.id}`, decodeRegisters(point.registers)).set;
}

/** The records that the volume copies hold, as stored in the journal. */
export const copiesStepSchema = z.array(
  z.object({
    logId: logIdSchema,
    end: positionSchema,
    missing: z.array(intervalSchema),
    later: positionSchema,
    unused: z.number().int().min(0),
    thin: z.array(z.object({ index: z.number().int(), nodeset: z.array(z.number().int()) })).default([]),
  }),
);

export type HeldLog = Frozen<z.infer<typeof copiesStepSchema>>[number];
