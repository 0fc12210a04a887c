import { z } from 'zod';
import {
  durabilitySchema,
  generationSchema,
  nodesetSchema,
  positionSchema,
  successorRulesSchema,
} from '../../../core/codec/common.ts';
import {
  closeRecordSchema,
  descriptorSchema,
  logletStateSchema,
  logTrimSchema,
  serverStatusSchema,
} from '../../../core/codec/shapes.ts';
import type { Role } from '../../serving/access.ts';
import { batchLineSchema, CALLS_PER_BATCH } from '../../wire/batch.ts';
import { FRAME_TYPE, INVENTORY_TYPE } from '../../wire/frames.ts';
import { inventoryRequestSchema, PAGED_INVENTORY_TYPE } from '../../wire/inventory/format.ts';
import {
  appendOutcomeSchema,
  appendQuerySchema,
  BATCH_CALLS,
  errorBodySchema,
  generationQuerySchema,
  inventoryItemSchema,
  inventoryQuerySchema,
  JSON_CALLS,
  localTailSchema,
  pausedLogletSchema,
  quarantineItemSchema,
  quarantineQuerySchema,
  readQuerySchema,
  refusalSchema,
  refusedSchema,
  sealedLogletSchema,
  stripeQuerySchema,
  tailSchema,
} from '../../wire/logServer.ts';

/** The schemas that the document defines once, under these names, and references everywhere else. */
const NAMED: Readonly<Record<string, z.ZodType>> = {
  Generation: generationSchema,
  Durability: durabilitySchema,
  Nodeset: nodesetSchema,
  SuccessorRules: successorRulesSchema,
  Position: positionSchema,
  Descriptor: descriptorSchema,
  CloseRecord: closeRecordSchema,
  LogletState: logletStateSchema,
  LogTrim: logTrimSchema,
  ServerStatus: serverStatusSchema,
  SealedLoglet: sealedLogletSchema,
  PausedLoglet: pausedLogletSchema,
  Refusal: refusalSchema,
  Refused: refusedSchema,
  AppendOutcome: appendOutcomeSchema,
  InventoryItem: inventoryItemSchema,
  QuarantineItem: quarantineItemSchema,
  Error: errorBodySchema,
};

/** One endpoint of the API. The server also takes the route's URL and role from here. */
export interface Endpoint {
  readonly url: string;
  /** The required role. If it is absent, any client that can reach the server may call the endpoint. */
  readonly role?: Role;
  readonly summary: string;
  readonly query?: z.ZodObject;
  /** The request body's schema, by content type. An endpoint with a body is a POST; any other is a GET. */
  readonly body?: Content;
  readonly reply: Content;
}

type Content = Readonly<Record<string, z.ZodType>>;

const bytes = z.string().meta({ format: 'binary' });
const entries = { [FRAME_TYPE]: bytes };
const json = (schema: z.ZodType) => ({ 'application/json': schema });
const lines = (schema: z.ZodType) => ({ 'application/x-ndjson': schema });

/** The endpoints that are not in `JSON_CALLS`, keyed by their operation ids in the document. */
export const ENDPOINTS = {
  // Sent by sequencers, which run inside servers: a client that could call it could forge acknowledged
  // entries.
  store: {
    url: '/v1/loglets/:logletId/store',
    role: 'operate',
    summary: 'Store entries. Only a sequencer sends this request.',
    query: stripeQuerySchema,
    body: entries,
    reply: json(localTailSchema),
  },
  repair: {
    url: '/v1/loglets/:logletId/repair',
    role: 'operate',
    summary:
      'Add entries to a sealed copy. The body may have `Content-Encoding: br`. ' +
      'With `Prefer: wait=SECONDS`, the server waits for preceding entries before it refuses with `gap`.',
    query: generationQuerySchema,
    body: entries,
    reply: json(logletStateSchema),
  },
  append: {
    url: '/v1/loglets/:logletId/append',
    role: 'append',
    summary: 'Append through the loglet’s sequencer.',
    query: appendQuerySchema,
    body: entries,
    reply: json(appendOutcomeSchema),
  },
  read: {
    url: '/v1/loglets/:logletId/entries',
    role: 'read',
    summary: 'Read entries, as many as fit in one reply.',
    query: readQuerySchema,
    reply: entries,
  },
  acknowledgedTail: {
    url: '/v1/loglets/:logletId/acknowledged-tail',
    role: 'monitor',
    summary: 'Get the tail that the loglet’s sequencer has acknowledged.',
    query: stripeQuerySchema,
    reply: json(tailSchema),
  },
  status: {
    url: '/v1/status',
    role: 'monitor',
    summary: 'Get the identity and the generation of this server.',
    reply: json(serverStatusSchema),
  },
  inventory: {
    url: '/v1/inventory',
    role: 'monitor',
    summary: 'List the server’s state, without entries. The list is complete if its last line is `end`.',
    query: inventoryQuerySchema,
    // A client that accepts the binary format receives it instead of JSON lines.
    reply: { ...lines(inventoryItemSchema), [INVENTORY_TYPE]: bytes },
  },
  pagedInventory: {
    url: '/v1/inventory',
    role: 'monitor',
    summary:
      'The inventory of all logs or of several, without repeated values, the pages in `known` ' +
      'and the loglets in `except`.',
    body: json(inventoryRequestSchema),
    reply: { [PAGED_INVENTORY_TYPE]: bytes },
  },
  quarantine: {
    url: '/v1/quarantine',
    role: 'monitor',
    summary: 'List the entries at or above a loglet’s final end.',
    query: quarantineQuerySchema,
    reply: lines(quarantineItemSchema),
  },
  health: {
    url: '/v1/health',
    summary:
      'Report whether the store is writable, and whether its disk has `little` room for entries or `none`.',
    reply: json(z.strictObject({ health: z.enum(['ok', 'failed']), room: serverStatusSchema.shape.room })),
  },
  metrics: {
    url: '/metrics',
    role: 'monitor',
    summary: 'Prometheus metrics.',
    reply: { 'text/plain': z.string() },
  },
  openapi: { url: '/openapi.json', summary: 'This document.', reply: json(z.string()) },
} as const satisfies Readonly<Record<string, Endpoint>>;

/** The HTTP API as an OpenAPI 3.1 document, made from the schemas that check its requests. */
export function openApiDocument(): object {
  const jsonCalls = Object.entries(JSON_CALLS).map(([id, { body, reply, ...call }]) => {
    return [id, { ...call, url: `/v1/${id}`, body: json(body), reply: json(reply) }] as const;
  });
  const batches = BATCH_CALLS.map((id) => {
    const { role, body } = JSON_CALLS[id];
    const summary =
      `Several \`${id}\` calls. ` +
      'Each line of the response has the status and the body of one call, in order.';
    const calls = z.strictObject({ calls: z.array(body).min(1).max(CALLS_PER_BATCH) });
    const endpoint = {
      url: `/v1/batch/${id}`,
      role,
      summary,
      body: json(calls),
      reply: lines(batchLineSchema),
    };
    return [`${id}Batch`, endpoint] as const;
  });
  const all: (readonly [id: string, Endpoint])[] = [...jsonCalls, ...batches, ...Object.entries(ENDPOINTS)];
  const paths: Record<string, object> = {};
  for (const [id, endpoint] of all) {
    const path = endpoint.url.replace(':logletId', '{logletId}');
    paths[path] = { ...paths[path], [endpoint.body === undefined ? 'get' : 'post']: describe(id, endpoint) };
  }
  return {
    openapi: '3.1.0',
    info: {
      title: 'vlog-dr LogServer',
      version: '1',
      description: 'One LogServer of a Virtual Consensus cluster. Positions are decimal strings.',
    },
    paths,
    components: {
      schemas: convert(NAMED),
      securitySchemes: { token: { type: 'http', scheme: 'bearer' }, certificate: { type: 'mutualTLS' } },
    },
  };
}

function describe(id: string, { url, role, summary, query, body, reply }: Endpoint): object {
  const parameters = [
    ...(url.includes(':logletId')
      ? [{ name: 'logletId', in: 'path', required: true, schema: { type: 'string' } }]
      : []),
    ...(query === undefined ? [] : queryParameters(query)),
  ];
  return {
    operationId: id,
    summary: role === undefined ? summary : `${summary} Role: ${role}.`,
    ...(role !== undefined && { security: [{}, { token: [] }, { certificate: [] }] }),
    ...(parameters.length > 0 && { parameters }),
    ...(body && { requestBody: { required: true, content: contentOf(body) } }),
    responses: {
      200: { description: 'Done.', content: contentOf(reply) },
      409: { description: 'Refused: the request had no effect.', content: contentOf(json(refusedSchema)) },
      default: {
        description: 'The request was invalid, was not allowed, or failed.',
        content: contentOf(json(errorBodySchema)),
      },
    },
  };
}

function contentOf(content: Content): object {
  return Object.fromEntries(
    Object.entries(content).map(([type, schema]) => [type, { schema: schemaOf(schema) }]),
  );
}

function queryParameters(query: z.ZodObject): object[] {
  const schema = schemaOf(query) as { properties: Record<string, object>; required?: string[] };
  return Object.entries(schema.properties).map(([name, property]) => ({
    name,
    in: 'query',
    required: schema.required?.includes(name) ?? false,
    schema: property,
  }));
}

const URI = '#/components/schemas/';

function schemaOf(schema: z.ZodType): object {
  const named = Object.entries(NAMED).find(([, known]) => known === schema);
  return named ? { $ref: URI + named[0] } : (convert({ ...NAMED, Asked: schema }).Asked ?? {});
}

/** Converts these schemas to JSON Schemas that refer to each other by name. */
function convert(schemas: Readonly<Record<string, z.ZodType>>): Record<string, object> {
  const registry = z.registry<{ id: string }>();
  for (const [id, schema] of Object.entries(schemas)) registry.add(schema, { id });
  const { schemas: made } = z.toJSONSchema(registry, { io: 'input', uri: (id) => URI + id });
  return Object.fromEntries(
    Object.entries(made).map(([name, { $schema: _, $id: __, ...schema }]) => [name, schema]),
  );
}
