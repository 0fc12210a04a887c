import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import kafkajs from 'kafkajs';
import lz4 from 'lz4js';
import '../../../../../src/engines/restate/client/kafkaRecords.ts';
import { expect, onTestFinished, test } from 'vitest';
import { useTopic } from '../../../../../src/engines/restate/client/kafka.ts';
import { readFlexbuffer } from '../../../../../src/engines/restate/format/flexbufferReader.ts';
import { parseExactJson } from '../../../../../src/engines/restate/format/flexbuffers.ts';
import { frameUncompressed, inflate } from '../../../../../src/engines/restate/format/zstandard.ts';

test('refuses FlexBuffers whose vectors each refer twice to the previous one', () => {
  const VECTOR = 10 << 2;
  const levels = Array.from({ length: 60 }, () => [2, 5, 6, VECTOR, VECTOR]).flat();
  const bytes = Uint8Array.from([2, 0, 0, 0, 0, ...levels, 4, VECTOR, 1]);
  expect(() => readFlexbuffer(bytes)).toThrow('more than one value for each byte');
});

test('refuses JSON that is nested too deeply, or whose string never ends', () => {
  expect(() => parseExactJson('['.repeat(1_000_000))).toThrow('more than 256 levels');
  expect(() => parseExactJson(`"${'\\"'.repeat(500_000)}`)).toThrow(SyntaxError);
});

/** A block that repeats one byte for 128 KiB. */
const repeated = (isLast: boolean) => [2 + Number(isLast), 0, 0x10, 7];
const MAGIC = [0x28, 0xb5, 0x2f, 0xfd];

test.each([
  ['blocks', [...MAGIC, 0, 0x38, ...Array.from({ length: 3_000 }, (_, at) => repeated(at === 2_999)).flat()]],
  ['declared size', [...MAGIC, 0xa0, 0, 0, 0, 0x40, ...repeated(true)]],
  ['window', [...MAGIC, 0, 20 << 3, ...repeated(true)]],
])('refuses Zstandard that claims too much memory with its %s', (_, bytes) => {
  expect(() => inflate(Uint8Array.from(bytes))).toThrow('larger than 256 MiB');
});

test('decompresses several frames, and skips a skippable one', () => {
  const skippable = Uint8Array.of(0x50, 0x2a, 0x4d, 0x18, 1, 0, 0, 0, 9);
  const frames = [
    frameUncompressed(Uint8Array.of(1)),
    skippable,
    Uint8Array.of(...MAGIC, 0, 0x38, ...repeated(true)),
  ];
  expect(inflate(Buffer.concat(frames))).toHaveLength(1 + 128 * 1024);
});

test("decompresses a batch of Kafka's events only up to the limit", async () => {
  const { CompressionCodecs, CompressionTypes } = kafkajs;
  const mebibyte = Buffer.alloc(2 ** 20);
  const gzip = CompressionCodecs[CompressionTypes.GZIP]();
  const member = gzipSync(mebibyte);
  expect(await gzip.decompress(member)).toHaveLength(mebibyte.length);
  await expect(gzip.decompress(Buffer.concat(Array(257).fill(member)))).rejects.toThrow(
    String(256 * 2 ** 20),
  );

  const codec = CompressionCodecs[CompressionTypes.LZ4]();
  const frame = Buffer.from(lz4.compress(mebibyte));
  expect(codec.decompress(frame)).toHaveLength(mebibyte.length);
  const [head, block, end] = [frame.subarray(0, 7), frame.subarray(7, -4), frame.subarray(-4)];
  expect(() => codec.decompress(Buffer.concat([head, ...Array(257).fill(block), end]))).toThrow('256 MiB');
});

test('checks the sizes that Snappy blocks claim before it decompresses them', async () => {
  const codec = kafkajs.CompressionCodecs[kafkajs.CompressionTypes.Snappy]();
  const frame = (...blocks: Buffer[]) =>
    Buffer.concat([
      Buffer.from('82534e41505059000000000100000001', 'hex'),
      ...blocks.flatMap((block) => [Buffer.of(0, 0, 0, block.length), block]),
    ]);
  const small = await codec.compress({ buffer: Buffer.from('event') });
  expect(String(await codec.decompress(small))).toBe('event');
  expect(String(await codec.decompress(frame(small, small)))).toBe('eventevent');
  const claiming = (mebibytes: number) =>
    Buffer.of(0x80, 0x80, 0x80, 0x80 | ((mebibytes / 2) & 0x7f), mebibytes >> 8);
  await expect(codec.decompress(claiming(258))).rejects.toThrow('256 MiB');
  await expect(codec.decompress(frame(claiming(256), small))).rejects.toThrow('256 MiB');
});

test('refuses a certificate for Kafka that exceeds the limit for secrets', async () => {
  const dir = await mkdtemp(join(tmpdir(), 'vlog-dr-'));
  onTestFinished(() => rm(dir, { recursive: true }));
  const file = join(dir, 'ca.pem');
  await writeFile(file, Buffer.alloc(4 * 2 ** 20 + 1, 'a'));
  const properties = { 'security.protocol': 'ssl', 'ssl.ca.location': file };
  await expect(useTopic({ brokers: '', group: 'g', topic: 't' }, properties, () => {})).rejects.toThrow(
    /ca\.pem.*4 MiB/,
  );
});
