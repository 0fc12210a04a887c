import type { RegisterValue } from '../../../core/registerSet.ts';
import type { Value } from '../../../core/restate/values.ts';
import { type Fields, formatJson, listOf, parseExactJson, recordIn } from './flexbuffers.ts';
import { decodeSchema, encodeSchema } from './schemaRegister.ts';

/**
 * Restate 1.8 removes the handlers' JSON schemas from the deployments before it logs them, so only the metadata
 * store and its backups have those schemas. They describe a handler in the admin API, and affect no call.
 */

/** The place of one JSON schema in a decoded register. */
interface Slot {
  readonly deployment: string;
  /** Identifies the same schema in another version of the register. A new registration has a new revision. */
  readonly id: string;
  readonly owner: Record<string, Value>;
  readonly field: string;
}

function listSlots(schema: Fields | undefined): Slot[] {
  const slots: Slot[] = [];
  for (const { id, services } of listOf(schema?.deployments_v2).map(recordIn))
    for (const service of listOf(services).map(recordIn))
      for (const handler of listOf(service.handlers).map(recordIn)) {
        const path = `${id} ${service.name} ${service.revision} ${handler.name}`;
        const add = (owner: Fields, field: string) =>
          slots.push({ deployment: String(id), id: `${path} ${field}`, owner, field });
        for (const { JsonValue } of listOf(recordIn(handler.input_rules).input_validation_rules).map(
          recordIn,
        ))
          if (JsonValue !== undefined) add(recordIn(JsonValue), 'schema');
        const output = recordIn(handler.output_rules);
        if (recordIn(recordIn(output.content_type_rule).Set).has_json_schema) add(output, 'json_schema');
      }
  return slots;
}

function isEmpty({ owner, field }: Slot): boolean {
  return (owner[field] ?? null) === null;
}

/** Lists the deployments with a handler that has declared a JSON schema which the register lacks. */
export function listWithoutJsonSchemas(register: RegisterValue | undefined): string[] {
  const empty = listSlots(register && decodeSchema(register.bytes)).filter(isEmpty);
  return [...new Set(empty.map(({ deployment }) => deployment))].sort();
}

/**
 * Copies the missing JSON schemas from other versions of the register, and changes nothing else. The first
 * source that has a schema supplies it. Returns `register` itself if no source adds anything.
 */
export function withJsonSchemas(
  register: RegisterValue,
  sources: readonly (RegisterValue | undefined)[],
): RegisterValue {
  const schema = decodeSchema(register.bytes);
  const empty = new Map(
    listSlots(schema)
      .filter(isEmpty)
      .map((slot) => [slot.id, slot]),
  );
  const wanted = empty.size;
  if (schema === undefined || wanted === 0) return register;
  for (const source of sources) {
    const other = source && decodeSchema(source.bytes);
    for (const { id, owner, field } of listSlots(other)) {
      const slot = empty.get(id);
      const value = owner[field] ?? null;
      if (slot === undefined || value === null) continue;
      const json = other?.isCompact ? String(value) : formatJson(value);
      slot.owner[field] = schema.isCompact ? json : parseExactJson(json);
      empty.delete(id);
    }
  }
  return empty.size === wanted ? register : { ...register, bytes: encodeSchema(schema) };
}
