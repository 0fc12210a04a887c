import fc from 'fast-check';
import { request } from 'undici';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { serverId } from '../../../../src/core/ids.ts';
import type { HttpLogServer } from '../../../../src/log/http/httpLogServer.ts';
import { openApiDocument } from '../../../../src/log/server/http/openapi.ts';
import { FRAME_BYTES_LIMIT, FRAME_TYPE } from '../../../../src/log/wire/frames.ts';
import {
  closeRecord,
  describeLoglet,
  entries,
  GENERATION,
  openLoglet,
  payloads,
  random,
  value,
} from '../../../support/contract/logServerWorld.ts';
import { HttpCluster } from '../../../support/logserver/httpCluster.ts';

let cluster: HttpCluster;
let server: HttpLogServer;
let url: string;
beforeAll(async () => {
  cluster = await HttpCluster.create();
  server = await cluster.startAdmitted('s1');
  url = cluster.running.get(serverId('s1'))?.url ?? '';
});
afterAll(() => cluster.close());

async function post(path: string, body: string | Uint8Array, type = 'application/json') {
  const reply = await request(`${url}${path}`, { method: 'POST', body, headers: { 'content-type': type } });
  return { status: reply.statusCode, text: await reply.body.text() };
}

const JSON_PATHS = [
  'adopt',
  'admit',
  'pledge',
  'retire',
  'provision',
  'activate',
  'seal',
  'close',
  'trim',
  'drop',
  'states',
];
const FRAME_PATHS = ['store', 'repair?generation=1&recoveryId=00000000000000000000000000', 'append'];

test('answers a malformed body with 400 and an error code, and keeps running', async () => {
  const before = await server.status();
  const bodies = fc.oneof(fc.json(), fc.string(), fc.constant(''), fc.constant('{"generation":{}}'));
  await fc.assert(
    fc.asyncProperty(fc.constantFrom(...JSON_PATHS), bodies, async (path, body) => {
      const { status, text } = await post(`/v1/${path}`, body);
      expect([status, JSON.parse(text).error.code]).toEqual([400, expect.any(String)]);
    }),
    { numRuns: 150 },
  );
  const bytes = fc.uint8Array({ maxLength: 300 });
  const id = random.ulid();
  await fc.assert(
    fc.asyncProperty(fc.constantFrom(...FRAME_PATHS), bytes, async (path, body) => {
      const { status, text } = await post(`/v1/loglets/${id}/${path}`, body, FRAME_TYPE);
      expect([status, JSON.parse(text).error.code]).toEqual([400, expect.any(String)]);
    }),
    { numRuns: 100 },
  );
  expect(await server.status()).toEqual(before);
});

test('answers a malformed path or query with 400, an unknown route with 404 and a wrong content type with 415', async () => {
  const get = async (path: string) => {
    const reply = await request(`${url}${path}`);
    await reply.body.dump();
    return reply.statusCode;
  };
  const id = random.ulid();
  for (const query of [
    '',
    '?from=0',
    '?from=-1&to=1',
    '?from=0&to=9223372036854775808',
    '?from=0&to=1&maxBytes=x',
  ])
    expect(await get(`/v1/loglets/${id}/entries${query}`)).toBe(400);
  expect(await get('/v1/loglets/nonsense/entries?from=0&to=1')).toBe(400);
  expect(await get('/v1/inventory?logId=%2F')).toBe(400);
  expect(await get('/v1/nothing')).toBe(404);
  expect((await post('/v1/seal', 'x', 'text/plain')).status).toBe(415);
});

test('rejects oversized bodies and headers', async () => {
  const longest = 2 * 1024 * 1024;
  expect((await post('/v1/seal', JSON.stringify({ pad: 'x'.repeat(longest) }))).status).toBe(413);
  const frame = new Uint8Array(FRAME_BYTES_LIMIT + 1);
  // The server may close the connection before it has read the whole body, which also counts as a rejection.
  const large = await post(`/v1/loglets/${random.ulid()}/store`, frame, FRAME_TYPE).catch(() => undefined);
  expect(large === undefined || large.status === 413).toBe(true);
  const headers = { 'x-pad': 'x'.repeat(32 * 1024) };
  const reply = await request(`${url}/v1/status`, { headers });
  expect(reply.statusCode).toBe(431);
  await reply.body.dump();
  expect((await server.status()).serverId).toBe('s1');
});

test('lists entries at or above a final end as quarantined', async () => {
  const { logletId, logId } = await openLoglet([server]);
  value(await server.store({ logletId, entries: entries(0n, 5n), knownCommitted: 0n }));
  value(await server.close(GENERATION, logletId, closeRecord(3n, await describeLoglet([server]))));
  const reply = await request(`${url}/v1/quarantine?logId=${logId}`);
  expect(JSON.parse(await reply.body.text())).toEqual({ logletId, from: '3', to: '5' });
});

test('reports commits, requests and sequencers in its metrics', async () => {
  const { logletId } = await openLoglet([server]);
  expect((await server.append(logletId, payloads('x'))).outcome).toBe('acknowledged');
  const reply = await request(`${url}/metrics`);
  const text = await reply.body.text();
  expect(text).toMatch(/vlog_dr_logserver_commits_total [1-9]/);
  expect(text).toMatch(
    /vlog_dr_logserver_requests_total\{route="\/v1\/loglets\/:logletId\/append",status="200"\} [1-9]/,
  );
  expect(text).toMatch(/vlog_dr_logserver_sequencers [1-9]/);
  const health = await request(`${url}/v1/health`);
  expect(await health.body.json()).toEqual({ health: 'ok' });
});

test('serves its OpenAPI document', async () => {
  const reply = await request(`${url}/openapi.json`);
  const served = await reply.body.json();
  expect(served).toEqual(JSON.parse(JSON.stringify(openApiDocument())));
});
