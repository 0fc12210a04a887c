import { createPrivateKey } from 'node:crypto';
import type { ConnectionOptions } from 'node:tls';
import type { SASLOptions } from 'kafkajs';
import { omitUndefined } from '../../../core/compare.ts';
import type { Security } from './kafkaFailures.ts';

/** Translates a subscription's TLS and SASL settings into the file that Kafka's own tools read with `--command-config`. */
export function formatToolConfig({ sasl, ssl }: Security): string {
  const properties = {
    'security.protocol': `${sasl ? 'SASL_' : ''}${ssl ? 'SSL' : 'PLAINTEXT'}`,
    ...(sasl && describeLogin(sasl)),
    ...(ssl && describeTls(ssl)),
  };
  return Object.entries(properties)
    .map(([name, value]) => `${name}=${escapeProperty(value)}\n`)
    .join('');
}

function describeLogin(sasl: SASLOptions): Record<string, string> {
  const module = sasl.mechanism === 'plain' ? 'plain.PlainLoginModule' : 'scram.ScramLoginModule';
  const [username, password] = ('username' in sasl ? [sasl.username, sasl.password] : []).map(quoteForJaas);
  return {
    'sasl.mechanism': sasl.mechanism.toUpperCase(),
    'sasl.jaas.config': `org.apache.kafka.common.security.${module} required username=${username} password=${password};`,
  };
}

function describeTls({
  ca,
  cert,
  key,
  passphrase,
  checkServerIdentity,
}: ConnectionOptions): Record<string, string> {
  // Java reads only PKCS #8.
  const converted =
    key &&
    createPrivateKey({ key: String(key), ...omitUndefined({ passphrase }) }).export({
      type: 'pkcs8',
      format: 'pem',
    });
  return {
    ...(ca && { 'ssl.truststore.type': 'PEM', 'ssl.truststore.certificates': String(ca) }),
    ...(converted && {
      'ssl.keystore.type': 'PEM',
      'ssl.keystore.certificate.chain': String(cert),
      'ssl.keystore.key': String(converted),
    }),
    ...(checkServerIdentity && { 'ssl.endpoint.identification.algorithm': '' }),
  };
}

function quoteForJaas(text: string): string {
  return `"${text.replaceAll(/["\\]/g, '\\$&').replaceAll('\n', '\\n').replaceAll('\r', '\\r')}"`;
}

/** Java reads the file as Latin-1, with one property on each line. */
function escapeProperty(value: string): string {
  return value
    .replaceAll('\\', '\\\\')
    .replaceAll(/[^ -~]/g, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`);
}
