import { z } from 'zod';
import { leanDescriptorSchema } from '../../core/codec/descriptor.ts';
import { sharedById } from '../../core/codec/remembered.ts';
import { logletStateSchema } from '../../core/codec/shapes.ts';
import { JSON_CALLS, type JsonCall, type JsonReply, perLogletSchema } from '../wire/logServer.ts';

/** Enough for the old and the new loglet of every log that a recovery works on at one time. */
const DESCRIPTORS_REMEMBERED = 1_024;

/**
 * Every store of a nodeset returns the same descriptor, in response to every call of a reconfiguration. This
 * schema decodes it once and returns the same object each time, so its digest is also computed only once.
 */
const stateSchema = logletStateSchema.extend({
  descriptor: sharedById(leanDescriptorSchema, DESCRIPTORS_REMEMBERED),
});

const statesSchema = z.strictObject({ loglets: z.array(perLogletSchema(stateSchema)) });

const SHARING: { readonly [Name in JsonCall]?: z.ZodType<JsonReply<Name>> } = {
  provision: stateSchema,
  activate: stateSchema,
  close: stateSchema,
  seal: statesSchema,
  states: statesSchema,
};

/**
 * Returns the schema with which a client decodes the reply to a call. Callers must not modify the decoded
 * value.
 */
export function replySchema<Name extends JsonCall>(name: Name): z.ZodType<JsonReply<Name>> {
  return SHARING[name] ?? (JSON_CALLS[name].reply as unknown as z.ZodType<JsonReply<Name>>);
}
