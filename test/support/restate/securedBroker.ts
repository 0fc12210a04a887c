import { createHash, createHmac, pbkdf2Sync } from 'node:crypto';
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { type AddressInfo, connect } from 'node:net';
import { createServer } from 'node:tls';
import { onTestFinished } from 'vitest';
import type { EtcdTls } from '../etcd.ts';

const KEY = {
  listOffsets: 2,
  metadata: 3,
  offsetFetch: 9,
  findCoordinator: 10,
  handshake: 17,
  versions: 18,
  authenticate: 36,
};
/** The only version that is offered of each request. */
const OFFERED = [
  [KEY.listOffsets, 2],
  [KEY.metadata, 2],
  [KEY.offsetFetch, 3],
  [KEY.findCoordinator, 1],
  [KEY.handshake, 1],
  [KEY.authenticate, 0],
];
const AUTHENTICATION_FAILED = 58;
/** Redpanda generates random bytes, which are not valid UTF-8. */
const SALT = Buffer.of(0xff, 0x00, 0xc3, 0x28, 0x80, 0xfe);

function int(bytes: number, value: number): Buffer {
  const buffer = Buffer.alloc(bytes);
  buffer.writeIntBE(value, 0, bytes);
  return buffer;
}

/**
 * Puts mutual TLS and SASL in front of a broker without them, and adds SCRAM, which the tests' broker lacks. The user is `shop`.
 * Returns the new address.
 */
export async function secureBroker(
  broker: string,
  { ca, files }: EtcdTls,
  password: string,
): Promise<string> {
  const brokerPort = Number(broker.split(':')[1]);
  const server = createServer({
    ca,
    cert: await readFile(files.cert),
    key: await readFile(files.key),
    requestCert: true,
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  const { port } = server.address() as AddressInfo;
  server.on('secureConnection', (client) => {
    const login = new Login(password);
    const upstream = connect(brokerPort, '127.0.0.1').on('error', () => client.destroy());
    upstream.on('data', (reply) => {
      const advertised = reply.indexOf(int(4, brokerPort));
      if (advertised >= 0) reply.writeInt32BE(port, advertised);
      client.write(reply);
    });
    client.on('error', () => {}).on('close', () => upstream.destroy());
    // The client sends one short request at a time, so each arrives as one TLS record.
    client.on('data', (request: Buffer) => {
      if (login.isDone) return upstream.write(request);
      const fields = login.answer(request.readInt16BE(4), request.subarray(14 + request.readInt16BE(12)));
      if (fields === undefined) return client.destroy();
      const reply = Buffer.concat([request.subarray(8, 12), ...fields]);
      return client.write(Buffer.concat([int(4, reply.length), reply]));
    });
  });
  return `127.0.0.1:${port}`;
}

class Login {
  isDone = false;
  readonly #password: string;
  #mechanism = '';
  #transcript = '';

  constructor(password: string) {
    this.#password = password;
  }

  answer(key: number, body: Buffer): Buffer[] | undefined {
    if (key === KEY.versions) {
      const ranges = OFFERED.flatMap(([api, version]) => [int(2, api), int(2, version), int(2, version)]);
      return [int(2, 0), int(4, OFFERED.length), ...ranges];
    }
    if (key === KEY.handshake) {
      this.#mechanism = body.subarray(2).toString();
      return [int(2, 0), int(4, 1), body];
    }
    if (key !== KEY.authenticate) return undefined;
    const challenge = this.#authenticate(body.subarray(4).toString());
    const code = this.isDone || challenge !== '' ? 0 : AUTHENTICATION_FAILED;
    return [int(2, code), int(2, -1), int(4, challenge.length), Buffer.from(challenge)];
  }

  /** Returns the next challenge, if there is one. See RFC 4616 and RFC 5802. */
  #authenticate(message: string): string {
    if (this.#mechanism === 'PLAIN') {
      this.isDone = message === `\0shop\0${this.#password}`;
      return '';
    }
    if (message.startsWith('n,,n=shop,')) {
      const challenge = `${message.split(',')[3]}server,s=${SALT.toString('base64')},i=4096`;
      this.#transcript = `${message.slice(3)},${challenge}`;
      return challenge;
    }
    const bits = Number(this.#mechanism.slice(-3));
    const hash = `sha${bits}`;
    const [final, proof] = message.split(',p=');
    const sign = (secret: Buffer, text: string) => createHmac(hash, secret).update(text).digest();
    const salted = pbkdf2Sync(this.#password, SALT, 4096, bits / 8, hash);
    const transcript = `${this.#transcript},${final}`;
    const key = sign(salted, 'Client Key');
    const signature = sign(createHash(hash).update(key).digest(), transcript);
    this.isDone = Buffer.from(proof, 'base64').equals(key.map((byte, index) => byte ^ signature[index]));
    return this.isDone ? `v=${sign(sign(salted, 'Server Key'), transcript).toString('base64')}` : '';
  }
}
