import { z } from 'zod';
import type { Command, Output } from '../../cli/app.ts';
import type { RepositoryConfig } from '../../config/config.ts';
import { inlineCommand, nextCommand } from '../../core/commandLine.ts';
import { EXIT } from '../../core/errorCatalogue.ts';
import { usageError } from '../../core/errors.ts';
import { inflect, listOf, plural, truncateLines } from '../../core/text.ts';
import { listObjects, listPrefixes, type Signers } from '../../engines/common/signers.ts';
import { decryptedRepository, readKeys } from '../../engines/common/signing.ts';
import { OWN_PREFIXES } from '../../repository/layout.ts';
import { SignedRepository } from '../../repository/signed/signedRepository.ts';
import type { App } from '../shared/app.ts';

export const unusedSchema = z.object({ name: z.string(), problem: z.string() });

export const keysListSchema = z.object({
  repository: z.string(),
  /** If false, anyone with write access to the repository can forge evidence. */
  isSigned: z.boolean(),
  keys: z.array(
    z.object({
      key: z.string(),
      /** `writes`: this machine signs with it. */
      role: z.enum(['writes', 'trusted']),
      objects: z.number(),
    }),
  ),
  /** The recipients that can decrypt this machine's writes. Empty if it does not encrypt. */
  recipients: z.array(z.string()),
  /** The number of retained objects, which a revoked key signed or which predate signing. */
  kept: z.number(),
  /** The untrusted objects of this cluster and its related ones, and those of a revoked key. */
  unused: z.array(unusedSchema.extend({ revokedKey: z.string().exactOptional() })),
});
type KeysList = z.infer<typeof keysListSchema>;

export async function openSigners(app: App): Promise<Signers> {
  const config = await app.anyConfig();
  if (config.repository === undefined) throw usageError('No repository is configured.');
  const { keys: configured, ...unsigned } = config.repository satisfies RepositoryConfig;
  const opened = await app.openRepository({ ...unsigned, stateDir: config.stateDir });
  const raw = await decryptedRepository(opened, configured ?? {}, app.reporter);
  const keys = configured === undefined ? { trusted: [] } : await readKeys(configured);
  const { recipients = [] } = configured ?? {};
  return { raw, signed: new SignedRepository(raw, keys), keys, recipients };
}

/**
 * `keys list`: shows which key signed each object. It looks only at object names; `backups verify` reads the
 * contents.
 */
export const keysListCommand: Command<App> = async (app) => {
  const signers = await openSigners(app);
  const result = await listKeys(signers, await listPrefixes(await app.anyConfig(), signers, app.reporter));
  const next = result.isSigned ? undefined : nextCommand('keys create');
  app.out.result(result, () => textOf(app.out.table, result), next);
  return result.isSigned && result.unused.length > 0 ? EXIT.attention : EXIT.done;
};

async function listKeys(
  { raw, signed, keys, recipients }: Signers,
  related: readonly string[],
): Promise<KeysList> {
  const objects = new Map(keys.trusted.map(({ text }) => [text, 0]));
  const unused: KeysList['unused'] = [];
  let kept = 0;
  for await (const { name, held } of listObjects(signed, OWN_PREFIXES)) {
    const signer = held?.signer?.text;
    const revokedKey = held === undefined ? await signed.findRevokedSigner(name) : undefined;
    if (signer !== undefined) objects.set(signer, (objects.get(signer) ?? 0) + 1);
    else if (held !== undefined) kept += 1;
    else if (revokedKey !== undefined)
      unused.push({
        name,
        problem: 'A revoked key signed it, and the revocation did not keep it.',
        revokedKey,
      });
    else if (related.some((prefix) => name.startsWith(prefix)))
      unused.push({ name, problem: 'No trusted key signed it.' });
  }
  return {
    repository: raw.url,
    isSigned: keys.trusted.length > 0,
    keys: [...objects].map(([key, count]) => ({
      key,
      role: key === keys.own?.text ? 'writes' : 'trusted',
      objects: count,
    })),
    recipients: [...recipients],
    kept,
    unused,
  };
}

/** The text output lists at most this many names. `--json` lists them all. */
const NAMED = 20;

function textOf(
  table: Output['table'],
  { repository, isSigned, keys, recipients, kept, unused }: KeysList,
): string {
  if (!isSigned)
    return (
      `${repository} is unsigned, so anyone with write access can forge evidence. ` +
      `It holds ${plural(unused.length, 'object')} of this cluster.`
    );
  const rows = [
    ...keys.map(({ key, role, objects }) => [
      key,
      role === 'writes' ? 'trusted, this machine signs with it' : 'trusted',
      String(objects),
    ]),
    ...(kept > 0 ? [['', 'signed by a revoked key, and kept', String(kept)]] : []),
  ];
  return listOf(
    table(['key', '', 'objects'], rows),
    recipients.length > 0 && `This machine encrypts new objects for ${recipients.join(', ')}.`,
    unused.length > 0 &&
      `${plural(unused.length, 'object')} in ${repository} ${inflect(unused.length, 'is', 'are')} not signed by a trusted key, and ${inflect(unused.length, 'is', 'are')} ignored:`,
    ...truncateLines(
      unused.map(({ name }) => `  ${name}`),
      NAMED,
    ),
    ...[...new Set(unused.flatMap(({ revokedKey }) => revokedKey ?? []))].map(adviseRevokingAgain),
  ).join('\n');
}

function adviseRevokingAgain(key: string): string {
  return (
    `The revocation of ${key} did not keep all of its objects. Unless that key was stolen, add it to ` +
    `\`repository.keys.trusted\` on every machine, run ${inlineCommand('keys revoke', key, '--apply')}, and remove it again.`
  );
}
