import { generateKeyPair, randomBytes, sign, X509Certificate } from 'node:crypto';
import { promisify } from 'node:util';

/** The DER tags that a certificate needs. */
const TAG = {
  integer: 0x02,
  bits: 0x03,
  octets: 0x04,
  objectId: 0x06,
  text: 0x0c,
  shortTime: 0x17,
  longTime: 0x18,
  sequence: 0x30,
  set: 0x31,
  ipAddress: 0x87,
  version: 0xa0,
  extensions: 0xa3,
} as const;

/** Encodes a DER value of less than 64 KiB. */
function encode(tag: number, ...parts: readonly Uint8Array[]): Buffer {
  const body = Buffer.concat(parts);
  const { length } = body;
  const size =
    length < 0x80 ? [length] : length < 0x100 ? [0x81, length] : [0x82, length >> 8, length & 0xff];
  return Buffer.concat([Buffer.of(tag, ...size), body]);
}

const sequence = (...parts: readonly Uint8Array[]): Buffer => encode(TAG.sequence, ...parts);
const objectId = (hex: string): Buffer => encode(TAG.objectId, Buffer.from(hex, 'hex'));

const ECDSA_WITH_SHA256 = sequence(objectId('2a8648ce3d040302'));
const COMMON_NAME = objectId('550403');
const ALTERNATIVE_NAME = objectId('551d11');
/** The key lives only as long as its server. A wrong clock must not stop a recovery, so the dates are no limit. */
const ALWAYS = sequence(
  encode(TAG.shortTime, Buffer.from('700101000000Z')),
  encode(TAG.longTime, Buffer.from('99991231235959Z')),
);

/**
 * Creates a key and a self-signed certificate for 127.0.0.1, in PEM format. A server and a client that both
 * present it, and trust nothing else, accept only each other. Node can parse certificates but not create them,
 * and `openssl` may not be installed.
 */
export async function createLoopbackCertificate(): Promise<{ readonly cert: string; readonly key: string }> {
  const { publicKey, privateKey } = await promisify(generateKeyPair)('ec', { namedCurve: 'P-256' });
  const commonName = encode(TAG.text, Buffer.from(`vlog-dr-${randomBytes(16).toString('hex')}`));
  const name = sequence(encode(TAG.set, sequence(COMMON_NAME, commonName)));
  const addresses = sequence(encode(TAG.ipAddress, Buffer.of(127, 0, 0, 1)));
  const [version3, serialNumber] = [encode(TAG.integer, Buffer.of(2)), encode(TAG.integer, Buffer.of(1))];
  const signed = sequence(
    encode(TAG.version, version3),
    serialNumber,
    ECDSA_WITH_SHA256,
    name,
    ALWAYS,
    name,
    publicKey.export({ type: 'spki', format: 'der' }),
    encode(TAG.extensions, sequence(sequence(ALTERNATIVE_NAME, encode(TAG.octets, addresses)))),
  );
  const signature = encode(TAG.bits, Buffer.of(0), sign('sha256', signed, privateKey));
  return {
    cert: new X509Certificate(sequence(signed, ECDSA_WITH_SHA256, signature)).toString(),
    key: privateKey.export({ type: 'pkcs8', format: 'pem' }).toString(),
  };
}
