import { createSecureContext } from 'node:tls';
import type { CredentialFiles, EtcdConfig, ZooKeeperMetaStoreConfig } from '../../config/config.ts';
import { omitUndefined } from '../../core/compare.ts';
import { causeOf, DrError } from '../../core/errors.ts';
import { listOf } from '../../core/text.ts';
import type { Credentials } from '../../log/http/connection.ts';
import type { EtcdMetaStoreOptions } from '../../log/metastore/etcd/etcdMetaStore.ts';
import type { ZooKeeperMetaStoreOptions } from '../../log/metastore/zookeeper/zooKeeperMetaStore.ts';
import type { DigestAuth } from '../../log/zookeeper/credentials.ts';
import { filesNow } from '../../system/files.ts';
import { readSecretFile } from '../../system/input.ts';
import { isOverheard } from '../../system/network.ts';
import type { Reporter } from '../../system/ports.ts';

export const NOT_CONTACTED = 'The cluster was not contacted.';

/**
 * Reads a token, password, certificate or key from a file. `hint` tells the user how to proceed if it is
 * unreadable.
 */
export function readCredential(file: string, what: string, hint?: string): string {
  try {
    return readSecretFile(file).trim();
  } catch (cause) {
    throw new DrError('E_CONFIG', {
      message: `Cannot read the ${what} ${file}: ${causeOf(cause)} ${NOT_CONTACTED}`,
      ...(hint !== undefined && { hint }),
      context: { file },
      cause,
    });
  }
}

/** Node's HTTP server accepts no more than this for all headers together. */
const TOKEN_LENGTH = 16 * 1024;

function readToken(file: string): string {
  const token = readCredential(file, 'token file').replace(/^Bearer\s+/i, '');
  if (token.length <= TOKEN_LENGTH && !/\p{Cc}/u.test(token)) return token;
  throw new DrError('E_CONFIG', {
    message: `${file} must contain one token, on one line of at most 16 KiB. ${NOT_CONTACTED}`,
    hint: "Check the path. A client's file has only its own token, unlike the servers' list of tokens.",
    context: { file },
  });
}

export function credentialsIn({ tokenFile, caFile, certFile, keyFile }: CredentialFiles): Credentials {
  return {
    ...(tokenFile && { token: readToken(tokenFile) }),
    ...(caFile && { ca: readCredential(caFile, 'certificate file') }),
    ...(certFile && { cert: readCredential(certFile, 'certificate file') }),
    ...(keyFile && { key: readCredential(keyFile, 'key file') }),
  };
}

/**
 * Returns a function that gives the credentials currently in the files, because a long-running follower
 * outlives its certificates.
 */
export function credentialsNow(files: CredentialFiles, report: Report = () => {}): () => Credentials {
  const { tokenFile, caFile, certFile, keyFile } = files;
  let isRenewal = false;
  const read = (): Credentials => {
    const credentials = credentialsIn(files);
    // This throws if only one of the certificate and the key has been replaced so far.
    if (isRenewal) createSecureContext(omitUndefined({ cert: credentials.cert, key: credentials.key }));
    isRenewal = true;
    return credentials;
  };
  return filesNow(listOf(tokenFile, caFile, certFile, keyFile), read, report);
}

/** Receives the reason why renewed files are unusable. The previous credentials then stay in use. */
type Report = (failure: unknown) => void;

export function warnOfRenewal(reporter: Reporter): Report {
  return (failure) =>
    reporter.warn(`The previous credentials stay in use: ${describeFailedRenewal(failure)}`);
}

/** Leaves out the sentence that is true only while a command starts. */
export function describeFailedRenewal(failure: unknown): string {
  return causeOf(failure).replace(` ${NOT_CONTACTED}`, '');
}

/** Returns a getter for the configured user of etcd or ZooKeeper, if there is one. */
export function loginNow(
  { username, passwordFile }: Login,
  report: Report = () => {},
): (() => DigestAuth) | undefined {
  if (username === undefined || passwordFile === undefined) return undefined;
  const read = () => ({ username, password: readCredential(passwordFile, 'password file') });
  return filesNow([passwordFile], read, report);
}

type Login = Pick<EtcdConfig, 'username' | 'passwordFile'>;

/** Without a configured user, the driver looks for one in the environment. */
export function zooKeeperOptions(
  config: ZooKeeperMetaStoreConfig,
  context: Pick<ZooKeeperMetaStoreOptions, 'clusterId' | 'timeoutMs'>,
  report?: Report,
): ZooKeeperMetaStoreOptions {
  const { url, maxBufferBytes } = config;
  const tls = credentialsNow(config, report);
  return { ...context, url, auth: loginNow(config, report), tls, maxBufferBytes };
}

type EtcdClientSettings = Pick<EtcdMetaStoreOptions, 'clusterId' | 'requestTimeoutMs'>;

/** The driver's options. They also serve to reach other addresses of the same etcd, or a copy of it. */
export function etcdOptions(
  etcd: EtcdConfig,
  context: EtcdClientSettings,
  report?: Report,
): EtcdMetaStoreOptions {
  const { endpoints, prefix, passwordFile, maxRequestBytes, members } = etcd;
  const tls = credentialsNow(etcd, report);
  const open = passwordFile === undefined ? undefined : endpoints.find(isOverheard);
  if (open !== undefined)
    throw new DrError('E_CONFIG', {
      message:
        `Refusing to send a password to ${open} without TLS, because others on the network could read it. ` +
        'Nothing was sent.',
      hint: 'Use the https addresses of etcd.',
    });
  const login = loginNow(etcd, report);
  const user = login && (() => ({ name: login().username, password: login().password }));
  return { endpoints, prefix, ...context, tls, ...omitUndefined({ user, maxRequestBytes, members }) };
}
