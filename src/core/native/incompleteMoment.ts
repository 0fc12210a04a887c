import { z } from 'zod';
import { nextCommand } from '../commandLine.ts';
import { formatTime } from '../moment.ts';
import { logsText } from '../text.ts';

/** An archived moment that is consistent only without these logs (protocol §10). */
export const incompleteMomentSchema = z.object({
  at: z.number(),
  incomplete: z.array(z.string()).readonly(),
});
export type IncompleteMoment = Readonly<z.infer<typeof incompleteMomentSchema>>;

export function describeIncomplete({ at, incomplete }: IncompleteMoment): string {
  return (
    `The archived moment ${formatTime(at)} is incomplete: it may lack acknowledged entries of ${logsText(incomplete)}, ` +
    'on which the entries of other logs may depend.'
  );
}

/** The command only shows a plan, which then asks for the consent. */
export function offerIncomplete(moment: IncompleteMoment): string {
  const command = nextCommand('restore', '--to', formatTime(moment.at));
  return `${describeIncomplete(moment)} It is later than every complete moment, and \`${command}\` restores it if you accept that loss.`;
}
