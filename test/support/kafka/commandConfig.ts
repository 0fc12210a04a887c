import { X509Certificate } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { resolve } from 'node:path';
import type { BrokerOptions } from './broker.ts';

type Properties = ReadonlyMap<string, string>;

const PLAIN_MODULE = 'org.apache.kafka.common.security.plain.PlainLoginModule';
const PROPERTY_ESCAPES = { t: '\t', n: '\n', r: '\r', f: '\f' };
const JAAS_ESCAPES = { ...PROPERTY_ESCAPES, a: '\x07', b: '\b', v: '\v' };

/** Throws unless Kafka's Java client could connect to the broker with this `--command-config` file. */
export async function checkCommandConfig(
  { tls, login }: BrokerOptions,
  file: string | undefined,
  cwd: string,
): Promise<void> {
  // Java reads a properties file as Latin-1, so other characters need a \u escape.
  const properties = parseProperties(file === undefined ? '' : await readFile(resolve(cwd, file), 'latin1'));
  const protocol = `${login ? 'SASL_' : ''}${tls ? 'SSL' : 'PLAINTEXT'}`;
  if ((properties.get('security.protocol') ?? 'PLAINTEXT').toUpperCase() !== protocol)
    throw new Error(`Timed out waiting for a node assignment: security.protocol must be ${protocol}`);
  if (tls) {
    const trusted = parseCertificates(await readStore(properties, 'truststore', ['certificates'], cwd));
    if (!isTrusted(parseCertificates(String(tls.cert)), trusted))
      throw new Error("SSL handshake failed: the trust store does not cover the broker's certificate");
  }
  if (tls?.requestCert && tls.rejectUnauthorized !== false) {
    const store = await readStore(properties, 'keystore', ['key', 'certificate.chain'], cwd);
    if (!/-----BEGIN (ENCRYPTED )?PRIVATE KEY-----/.test(store))
      throw new Error('Invalid PEM keystore configs: there is no key in the format PKCS #8');
    if (!isTrusted(parseCertificates(store), parseCertificates(String(tls.ca))))
      throw new Error("SSL handshake failed: the broker does not trust the client's certificate");
  }
  if (login === undefined) return;
  if (properties.get('sasl.mechanism') !== 'PLAIN') throw new Error('sasl.mechanism must be PLAIN');
  const options = parseJaas(properties.get('sasl.jaas.config') ?? '');
  if (options.get('username') !== login.username || options.get('password') !== login.password)
    throw new Error('Authentication failed: Invalid username or password');
}

/** Returns the text of a PEM store, which is either in a file or in the properties `parts`. */
async function readStore(properties: Properties, store: string, parts: string[], cwd: string) {
  const get = (name: string) => properties.get(`ssl.${store}.${name}`);
  if (get('type') !== 'PEM') throw new Error(`ssl.${store}.type must be PEM`);
  if (get('password') !== undefined) throw new Error(`ssl.${store}.password cannot be used with PEM`);
  const location = get('location');
  const inline = parts.flatMap((part) => get(part) ?? []);
  if (inline.length !== (location === undefined ? parts.length : 0))
    throw new Error(`ssl.${store} needs either its location or its ${parts.join(' and ')}`);
  return location === undefined ? inline.join('\n') : await readFile(resolve(cwd, location), 'utf8');
}

/** Unlike OpenSSL, Kafka accepts a certificate without line breaks. */
function parseCertificates(pem: string): X509Certificate[] {
  const blocks = pem.matchAll(/-----BEGIN CERTIFICATE-----([A-Za-z0-9+/=\s]+)-----END CERTIFICATE-----/g);
  return [...blocks].map(([, base64]) => new X509Certificate(Buffer.from(base64, 'base64')));
}

function isTrusted(chain: X509Certificate[], trusted: X509Certificate[]): boolean {
  return chain.some((one) => trusted.some((ca) => one.raw.equals(ca.raw) || one.verify(ca.publicKey)));
}

/** Follows `java.util.Properties.load`. Kafka then trims each value. */
function parseProperties(text: string): Properties {
  const decode = (part: string) =>
    part.replace(/\\(u[0-9a-fA-F]{4}|.|$)/gs, (_, code: string) => {
      if (code === 'u') throw new Error('Malformed \\uxxxx encoding.');
      if (code.length === 5) return String.fromCharCode(Number.parseInt(code.slice(1), 16));
      return PROPERTY_ESCAPES[code] ?? code;
    });
  const lines = text.split(/\r\n|\r|\n/).map((line) => line.replace(/^[ \t\f]+/, ''));
  const properties = new Map<string, string>();
  while (lines.length > 0) {
    let line = lines.shift();
    if (/^([#!]|$)/.test(line)) continue;
    // An odd number of backslashes continues the line.
    while (/(?<!\\)(\\\\)*\\$/.test(line)) line = line.slice(0, -1) + (lines.shift() ?? '');
    const [, key, value] = /^((?:\\.|[^\\=: \t\f])*)[ \t\f]*[=:]?[ \t\f]*(.*)$/s.exec(line);
    properties.set(decode(key), decode(value).trim());
  }
  return properties;
}

/** Returns the options of the login module. Kafka reads them with `java.io.StreamTokenizer`. */
function parseJaas(config: string): Properties {
  const word = String.raw`[A-Za-z_$][\w$.-]*`;
  const quoted = (quote: string) => String.raw`${quote}(?:\\.|[^\\${quote}\r\n])*${quote}`;
  const option = String.raw`\s*(${word})\s*=\s*(${quoted('"')}|${quoted("'")}|${word})`;
  const entry = new RegExp(String.raw`^(${word})\s+(${word})(?=[\s;])((?:${option})*)\s*;$`, 's');
  const [, module, flag, options] = entry.exec(config) ?? [];
  if (module !== PLAIN_MODULE || !/^(required|requisite|sufficient|optional)$/i.test(flag))
    throw new Error(`sasl.jaas.config is not a valid entry for ${PLAIN_MODULE}`);
  const unquote = (value: string) =>
    value
      .slice(1, -1)
      .replace(/\\(?:([0-3][0-7]{2}|[0-7]{1,2})|(.))/gs, (_, octal?: string, letter?: string) =>
        octal ? String.fromCharCode(Number.parseInt(octal, 8)) : (JAAS_ESCAPES[letter] ?? letter),
      );
  const pairs = [...options.matchAll(new RegExp(option, 'gs'))];
  return new Map(pairs.map(([, name, value]) => [name, /^["']/.test(value) ? unquote(value) : value]));
}
