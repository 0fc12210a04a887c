import { z } from 'zod';
import { type Cli, type Command, confirmApply, type Typed } from '../../cli/app.ts';
import type { Options } from '../../cli/options.ts';
import { sameCommand } from '../../cli/typed.ts';
import { EXIT } from '../../core/errorCatalogue.ts';
import { usageError } from '../../core/errors.ts';
import { MOMENT_FORMS, parseMoment, resolveMoment } from '../../core/moment.ts';
import { type Advice, inflect, momentText, plural } from '../../core/text.ts';
import {
  listPrefixes,
  listRetained,
  retainObjects,
  type Signers,
  UNSIGNED,
} from '../../engines/common/signers.ts';
import { OWN_PREFIXES } from '../../repository/layout.ts';
import type { App } from '../shared/app.ts';
import { openSigners, unusedSchema } from './signers.ts';

export const keysRevokeSchema = z.object({
  repository: z.string(),
  revoked: z.string(),
  /** The number of objects that stay trusted. */
  kept: z.number(),
  /** The objects of this key that are no longer trusted. */
  unused: z.array(unusedSchema),
  applied: z.boolean(),
});
type KeysRevoked = z.infer<typeof keysRevokeSchema>;

/**
 * `keys revoke`: signs a list of the revoked key's existing objects with a key that stays trusted, so that
 * each listed object stays valid. Once a reader stops trusting the old key, it rejects anything else signed
 * with that key, whatever date the object bears.
 */
export const keysRevokeCommand: Command<App, 'keys revoke'> = async (app, [revoked = ''], options) => {
  const signers = await openSigners(app);
  assertRevocable(signers, revoked);
  const before = storedBefore(app, options);
  const config = await app.anyConfig();
  // A signature identifies the objects of a key. Only their location shows whose the unsigned objects are.
  const prefixes = revoked === UNSIGNED ? await listPrefixes(config, signers, app.reporter) : OWN_PREFIXES;
  const { objects, unused } = await listRetained({ ...signers, prefixes }, revoked, before);
  const kept = Object.keys(objects).length;
  const applied = options.flag('apply') && kept > 0;
  if (applied) {
    await confirmApply(
      app,
      config.cluster,
      `${plural(kept, 'object')} will remain trusted without ${nameOf(revoked)}` +
        (unused.length > 0 ? `, and ${unused.length} will not.` : '.'),
    );
    await retainObjects(signers, {
      revoked,
      objects,
      writtenAt: app.clock.now(),
      writtenBy: `vlog-dr ${app.version}`,
    });
  }
  const result: KeysRevoked = { repository: signers.raw.url, revoked, kept, unused, applied };
  app.out.result(result, () => toText(result), nextStep(result, app.typed));
  return unused.length > 0 ? EXIT.attention : EXIT.done;
};

function assertRevocable({ keys }: Signers, revoked: string): void {
  if (keys.own === undefined)
    throw usageError('This machine has no private key (`repository.keys.file`) to sign the list with.');
  if (revoked === keys.own.text)
    throw usageError(
      'This machine signs with that key. Create the next key with `vlog-dr keys rotate` first.',
    );
  if (revoked !== UNSIGNED && !keys.trusted.some(({ text }) => text === revoked))
    throw usageError(
      `${revoked} is not in \`repository.keys.trusted\`. ` +
        'Keep it there until it is revoked, because it is needed to identify the objects that it signed.',
    );
}

function storedBefore({ clock, reporter }: Cli, options: Options<'keys revoke'>): number | undefined {
  return options.parsed('storedBefore', MOMENT_FORMS, (text) => {
    // This flag also accepts every date that JavaScript can parse.
    const moment = parseMoment(text) ?? { at: Date.parse(text) };
    const at = resolveMoment(moment, clock.now());
    if ('agoMs' in moment) reporter.note(`By the clock of this machine, "${text}" is ${momentText(at)}.`);
    return Number.isNaN(at) ? undefined : at;
  });
}

function nameOf(revoked: string): string {
  return revoked === UNSIGNED ? 'a signature' : revoked;
}

function nextStep(
  { revoked, kept, unused, applied }: KeysRevoked,
  typed: Typed | undefined,
): Advice | undefined {
  if (!applied) return kept === 0 ? undefined : sameCommand(typed, '--apply');
  if (revoked === UNSIGNED) return undefined;
  const remove = `remove ${revoked} from \`repository.keys.trusted\` on every machine`;
  return unused.length === 0
    ? remove
    : `if you can give up the objects that were not kept, ${remove}. ` +
        'Otherwise repair them or add their identity, and repeat this command first';
}

function toText({ revoked, kept, unused, applied }: KeysRevoked): string {
  const left = unused.map(({ name, problem }) => `  not kept: ${name}. ${problem}`);
  return [
    `${plural(kept, 'object')} ${applied ? inflect(kept, 'stays', 'stay') : 'would stay'} trusted without ${nameOf(revoked)}.`,
    ...left,
    ...(applied || kept === 0 ? [] : ['Nothing was changed.']),
  ].join('\n');
}
