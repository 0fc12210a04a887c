import { z } from 'zod';
import type { LogletId } from '../ids.ts';
import { LIMITS } from '../limits.ts';
import { nodesetMemberSchema, positionSchema, sequencerSchema, ULID } from './common.ts';
import { compiled } from './remembered.ts';
import { segmentSchema } from './shapes.ts';

/** The other fields of a segment are its details. */
export const HAS_COLUMN = {
  index: true,
  logletId: true,
  start: true,
  end: true,
  nodeset: true,
  copies: true,
  sequencer: true,
} as const;

const UUID = z.regexes.uuid();
const SHORT_POSITION = /^(0|[1-9][0-9]{0,17})$/;

const table = <T extends z.ZodType>(item: T) => z.array(item).max(LIMITS.segmentsPerChain);

/** A list with an item for each segment. It is checked in place, because a schema would copy every item. */
function column<T>(areValid: (items: readonly unknown[]) => boolean): z.ZodType<readonly T[]> {
  return z.custom<readonly T[]>(
    (items) => Array.isArray(items) && items.length <= LIMITS.segmentsPerChain && areValid(items),
  );
}

/** The JSON inside packed segments. */
export const columnsSchema = z.strictObject({
  firstIndex: segmentSchema.shape.index,
  start: positionSchema,
  tables: z.strictObject({
    members: table(nodesetMemberSchema),
    sequencers: column<z.infer<typeof sequencerSchema>>(areSequencers),
    details: table(segmentSchema.omit(HAS_COLUMN)),
  }),
  logletIds: column<LogletId>((ids) => ids.length > 0 && ids.every((id) => matches(ULID, id))),
  /** `null` for a segment that has no end. */
  lengths: column<string | null>((lengths) => lengths.every(isLength)),
  nodesets: column<number[]>((nodesets) => nodesets.every((one) => isMemberList(one) && one.length > 0)),
  copies: column<number[]>((copies) => copies.every(isMemberList)),
  sequencers: column<number | null>((all) => all.every((one) => one === null || isReference(one))),
  details: column<number>((all) => all.every(isReference)),
});
export type Columns = z.infer<typeof columnsSchema>;

function matches(pattern: RegExp, value: unknown): boolean {
  return typeof value === 'string' && pattern.test(value);
}

function isLength(value: unknown): boolean {
  return value === null || matches(SHORT_POSITION, value) || positionSchema.safeParse(value).success;
}

function isReference(value: unknown): boolean {
  return Number.isSafeInteger(value) && (value as number) >= 0;
}

function isMemberList(value: unknown): value is number[] {
  return Array.isArray(value) && value.length <= LIMITS.nodesetSize && value.every(isReference);
}

/** The schema checks a server's first sequencer. Later ones usually differ only in their incarnation. */
function areSequencers(values: readonly unknown[]): boolean {
  const servers = new Set<unknown>();
  return values.every((value) => {
    const members = (value ?? {}) as Readonly<Record<string, unknown>>;
    const isUsual = servers.has(members.serverId) && Object.keys(members).length === 2;
    servers.add(members.serverId);
    return isUsual ? matches(UUID, members.incarnation) : compiled(sequencerSchema).safeParse(value).success;
  });
}
