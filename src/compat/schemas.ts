import { z } from 'zod';
import {
  intervalSchema,
  logIdSchema,
  logletIdSchema,
  positionSchema,
  serverIdSchema,
} from '../core/codec/common.ts';
import { backupsListResultSchema } from '../engines/common/backupReports.ts';
import { registersBackupSchema } from '../engines/common/restateReports.ts';
import { drillResultSchema } from '../lab/drill/result.ts';

/**
 * Describes what the wrappers in this folder add to `--json`, so that `vlog-dr schema` still matches the
 * output.
 */

type Schemas = Readonly<Record<string, z.ZodType>>;

const strings = z.array(z.string());
const versions = z.record(z.string(), z.number());
const ranges = z.array(z.object({ from: positionSchema, to: positionSchema }));
const spread = z.object({ least: z.number(), median: z.number(), most: z.number() }).nullable();
const tally = { runs: z.number(), held: z.number(), rtoMs: spread };

const { versions: _, ...backupFields } = registersBackupSchema.shape;
const otherSides = z.array(z.strictObject({ logletId: logletIdSchema, servers: z.array(serverIdSchema) }));
const logEnd = { tail: positionSchema, possiblyLost: z.array(intervalSchema) };
const forced = z.strictObject({
  lost: z.array(z.strictObject({ id: serverIdSchema, name: z.string() })),
  ...logEnd,
  otherLogs: z.array(z.strictObject({ logId: logIdSchema, ...logEnd })),
});

const HIDDEN_COMMANDS: Schemas = {
  'playbook-approve': z.object({ planId: z.string(), kind: z.string(), code: z.string() }),
  'drill-verify-records': z.object({
    ok: z.boolean(),
    records: z.array(
      z.object({ record: z.string(), ok: z.boolean(), problems: strings, hasManifest: z.boolean() }),
    ),
  }),
  'drill-trend': z.object({
    ok: z.boolean(),
    scenarios: z.array(
      z.object({
        scenario: z.string(),
        ...tally,
        lostEntries: spread,
        history: z.array(
          drillResultSchema
            .pick({
              startedAt: true,
              seed: true,
              software: true,
              verdict: true,
              rtoMs: true,
              lostEntries: true,
              ok: true,
            })
            .extend({ record: z.string() }),
        ),
      }),
    ),
    rejected: z.array(z.object({ record: z.string(), problems: strings })),
  }),
};

/** For each schema, the paths of objects and the fields that they gain. */
const FIELDS: Readonly<Record<string, Readonly<Record<string, Schemas>>>> = {
  assess: {
    logServers: {
      name: z.string(),
      address: z.string(),
      storage: z.string().nullable(),
      remembers: versions,
    },
    logs: {
      lastLoglet: z.string(),
      nodeset: strings,
      replication: z.string(),
      responders: strings,
      lossesUntilUnsealable: z.number().nullable(),
      atRisk: intervalSchema.nullable(),
    },
  },
  backup: { '': backupFields },
  'backup-follow': { '': { cluster: z.string(), sets: z.number() } },
  'backups-list': { '': { sets: backupsListResultSchema.shape.snapshots } },
  'drill-run': {
    '': {
      runs: z.array(drillResultSchema),
      summary: z.object({ ...tally, outageMs: spread, lostEntries: spread }),
      records: strings,
    },
  },
  'force-new-cluster': { 'rebuild.logs': { otherSides }, 'newEtcd.survivors': { isReadable: z.boolean() } },
  'rebuild-metastore': { logs: { otherSides }, 'newEtcd.survivors': { isReadable: z.boolean() } },
  verify: {
    '': {
      nodes: z.array(z.object({ name: z.string(), behind: strings, joined: z.boolean() })),
      logs: z.array(
        z.object({
          logId: z.string(),
          tail: positionSchema.nullable(),
          segments: z.array(
            z.object({
              logletId: z.string(),
              start: positionSchema,
              end: positionSchema,
              missing: ranges,
              thin: ranges,
            }),
          ),
          extended: z.boolean().nullable(),
        }),
      ),
      partitions: z.array(z.object({ id: z.number(), active: z.boolean(), detail: z.string() })),
    },
  },
};

/**
 * `registersResult` is the result of a Restate rebuild, which `seal --lost` and `reconfigure --lost` print.
 */
export function withEarlierSchemas(current: Schemas, registersResult: z.ZodObject): Schemas {
  const schemas: Record<string, z.ZodType> = { ...current, ...HIDDEN_COMMANDS };
  const change = (name: string, make: (schema: z.ZodType) => z.ZodType) => {
    schemas[name] = make(schemas[name] ?? z.never());
  };
  for (const [name, paths] of Object.entries(FIELDS))
    for (const [path, fields] of Object.entries(paths))
      change(name, (schema) => addFields(schema, path.split('.').filter(Boolean), fields));
  const forcedResult = registersResult.extend({ logId: logIdSchema, forced });
  for (const name of ['seal', 'reconfigure']) change(name, (schema) => z.union([schema, forcedResult]));
  const setEvent = z.object({
    event: z.literal('set'),
    ok: z.boolean(),
    repository: z.string(),
    ...backupFields,
    registers: versions,
  });
  change('backup-follow', (schema) => z.union([schema, setEvent]));
  return schemas;
}

/**
 * Adds optional fields to the objects at a path. It looks through arrays and unions, and never replaces a
 * current field.
 */
function addFields(schema: z.core.$ZodType, path: readonly string[], fields: Schemas): z.ZodType {
  const within = (inner: z.core.$ZodType) => addFields(inner, path, fields);
  if (schema instanceof z.ZodUnion) return z.union(schema.options.map(within));
  if (schema instanceof z.ZodArray) return z.array(within(schema.element));
  if (schema instanceof z.ZodExactOptional) return within(schema.unwrap()).exactOptional();
  if (!(schema instanceof z.ZodObject)) return schema as z.ZodType;
  const [key, ...rest] = path;
  if (key !== undefined)
    return key in schema.shape
      ? schema.extend({ [key]: addFields(schema.shape[key], rest, fields) })
      : schema;
  const added = Object.entries(fields).filter(([name]) => !(name in schema.shape));
  return schema.extend(
    Object.fromEntries(added.map(([name, field]) => [name, field.optional().meta({ deprecated: true })])),
  );
}
