import { access, constants } from 'node:fs/promises';
import type { Config, KeysConfig } from '../../config/config.ts';
import { refusal } from '../../core/errors.ts';
import { listOf } from '../../core/text.ts';
import { MissingKey, withOptionalAccess } from '../../repository/optionalAccess.ts';
import type { Repository } from '../../repository/repository.ts';
import { from } from '../../system/origin.ts';
import { absentRepository, type ConnectOptions, openConfiguredRepository } from './openRepository.ts';

/**
 * Opens the repository for an application, whose host may have neither the keys nor the store's credentials.
 * Without a key, the backend is never opened, so nothing can be written unsigned or unencrypted.
 */
export async function openClientRepository(
  config: Config,
  context: ConnectOptions,
): Promise<Repository | undefined> {
  if (config.repository === undefined) return undefined;
  const { url, mode } = config.repository;
  const file = await findMissingKey(config);
  if (file === undefined) {
    const repository = await openConfiguredRepository(config, false, context);
    return repository && mode !== 'required' ? withOptionalAccess(repository, context.clock) : repository;
  }
  if (mode !== 'required') return from('repository', absentRepository(url, new MissingKey(url, file)));
  // The application would otherwise seem to work until its first failover.
  throw refusal('E_CONFIG', {
    message: `Cannot read the key file ${file}. With \`repository.mode: required\`, every client needs the repository's keys.`,
    hint:
      "Give this host the key files and the store's credentials, or use the mode `best-effort`. " +
      'If there is no copy of the file, see "A key was lost" in docs/reference/repository.md.',
    context: { file },
  });
}

async function findMissingKey({ repository, source }: Config): Promise<string | undefined> {
  const file = await findUnreadable(repository?.keys);
  if (file === undefined) return undefined;
  // The keys may have been rotated since the client read its configuration.
  const current = (await source?.reread().catch(() => undefined))?.repository?.keys;
  return current === undefined ? file : await findUnreadable(current);
}

async function findUnreadable(keys: KeysConfig | undefined): Promise<string | undefined> {
  for (const file of listOf(keys?.file, keys?.identity)) {
    try {
      await access(file, constants.R_OK);
    } catch {
      return file;
    }
  }
  return undefined;
}
