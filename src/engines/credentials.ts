import { readFileSync } from 'node:fs';
import type { CredentialFiles, EtcdConfig, ZooKeeperMetaStoreConfig } from '../config/config.ts';
import { omitUndefined } from '../core/compare.ts';
import { DrError } from '../core/errors.ts';
import type { Credentials } from '../log/http/connection.ts';
import type { EtcdMetaStoreOptions } from '../log/metastore/etcd/etcdMetaStore.ts';
import type { ZooKeeperMetaStoreOptions } from '../log/metastore/zookeeper/zooKeeperMetaStore.ts';
import type { DigestAuth } from '../log/zookeeper/credentials.ts';
import { filesNow } from '../system/files.ts';
import { isOverheard } from '../system/network.ts';

/**
 * Reads a token, password, certificate or key from a file. `hint` tells the user how to proceed if it is
 * unreadable.
 */
export function readCredential(file: string, what: string, hint?: string): string {
  try {
    return readFileSync(file, 'utf8').trim();
  } catch (cause) {
    throw new DrError('E_CONFIG', {
      message: `Cannot read the ${what} ${file}. The cluster was not contacted.`,
      ...(hint !== undefined && { hint }),
      context: { file },
      cause,
    });
  }
}

export function credentialsIn({ tokenFile, caFile, certFile, keyFile }: CredentialFiles): Credentials {
  return {
    ...(tokenFile && { token: readCredential(tokenFile, 'token file').replace(/^Bearer\s+/i, '') }),
    ...(caFile && { ca: readCredential(caFile, 'certificate file') }),
    ...(certFile && { cert: readCredential(certFile, 'certificate file') }),
    ...(keyFile && { key: readCredential(keyFile, 'key file') }),
  };
}

/**
 * Returns a function that gives the credentials currently in the files, because a long-running follower
 * outlives its certificates.
 */
export function credentialsNow(
  files: CredentialFiles,
  report: (failure: unknown) => void,
): () => Credentials {
  return filesNow(Object.values(files), () => credentialsIn(files), report);
}

/** Returns the configured user of etcd or ZooKeeper, if there is one. */
export function readLogin({ username, passwordFile }: Login): DigestAuth | undefined {
  if (username === undefined || passwordFile === undefined) return undefined;
  return { username, password: readCredential(passwordFile, 'password file') };
}

type Login = Pick<EtcdConfig, 'username' | 'passwordFile'>;

/** Without a configured user, the driver looks for one in the environment. */
export function zooKeeperOptions(
  config: ZooKeeperMetaStoreConfig,
  context: Pick<ZooKeeperMetaStoreOptions, 'clusterId' | 'timeoutMs'>,
): ZooKeeperMetaStoreOptions {
  const { url, maxBufferBytes } = config;
  const { token: _, ...tls } = credentialsIn(config);
  return { ...context, url, auth: readLogin(config), tls, maxBufferBytes };
}

type EtcdClientSettings = Pick<EtcdMetaStoreOptions, 'clusterId' | 'requestTimeoutMs'>;

/** The driver's options. They also serve to reach other addresses of the same etcd, or a copy of it. */
export function etcdOptions(etcd: EtcdConfig, context: EtcdClientSettings): EtcdMetaStoreOptions {
  const { endpoints, prefix, passwordFile, maxRequestBytes } = etcd;
  const tls = credentialsIn(etcd);
  const open = passwordFile === undefined ? undefined : endpoints.find(isOverheard);
  if (open !== undefined)
    throw new DrError('E_CONFIG', {
      message:
        `Refusing to send a password to ${open} without TLS, because others on the network could read it. ` +
        'Nothing was sent.',
      hint: 'Use the https addresses of etcd.',
    });
  const login = readLogin(etcd);
  const user = login && { name: login.username, password: login.password };
  return { endpoints, prefix, ...context, tls, ...omitUndefined({ user, maxRequestBytes }) };
}
