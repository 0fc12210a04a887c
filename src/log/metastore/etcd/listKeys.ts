import { z } from 'zod';
import { checkPages, followTokens } from '../../../system/pages.ts';
import { type Call, encodeText, rangeReply, rangeRequest } from './gateway.ts';

const PAGE = 5_000;
/** Keys stay in base64, because those of other applications need not be text. */
const keyWrite = z.object({
  key: z.string(),
  mod_revision: z.string().default('0'),
  version: z.string().default('0'),
});
const keysReply = z.object({
  header: rangeReply.shape.header.extend({ member_id: z.string().exactOptional() }),
  kvs: z.array(keyWrite).default([]),
  more: z.boolean().default(false),
});

export type KeysRequest = z.infer<typeof rangeRequest>;
export type KeysReply = z.infer<typeof keysReply>;

export const LIST: Call<KeysRequest, KeysReply> = {
  path: '/v3/kv/range',
  request: rangeRequest,
  reply: keysReply,
};

/** The keys below a prefix, or all keys. */
export function toRange(prefix: string | undefined): { key: string; range_end: string } {
  if (prefix === undefined) return { key: encodeText('\0'), range_end: encodeText('\0') };
  // '0' follows '/'.
  return { key: encodeText(`${prefix}/`), range_end: encodeText(`${prefix}0`) };
}

/** Yields every key of a range, or throws. All pages are read at one revision, by default the current one. */
export async function* listKeys(
  read: (request: KeysRequest) => Promise<KeysReply>,
  range: KeysRequest,
  interrupt?: AbortSignal,
): AsyncIterable<KeysReply['kvs']> {
  let { revision } = range;
  const pages = followTokens(async (key = range.key) => {
    const request = { ...range, key, keys_only: true, limit: String(PAGE) };
    const { header, kvs, more } = await read(revision === undefined ? request : { ...request, revision });
    revision ??= String(header.revision);
    const last = kvs.at(-1)?.key;
    const next = last && Buffer.concat([Buffer.from(last, 'base64'), Buffer.of(0)]).toString('base64');
    return { kvs, last, next, isTruncated: more };
  });
  for await (const { kvs } of checkPages('etcd list', pages, interrupt)) yield kvs;
}

export function decodeKey(key: string): string {
  return Buffer.from(key, 'base64').toString('utf8');
}
