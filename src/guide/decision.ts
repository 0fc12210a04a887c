import { effectsText, listEffects } from '../plans/effects.ts';
import { STEPS_HEADING } from '../plans/text.ts';
import type { Context, Planned } from './context.ts';

/** Shows the plans that one command of a playbook makes while it gains its inputs and consents. */
export class DecidingScreen {
  readonly #context: Context;
  /** The statements of the plan that the operator has seen last. */
  #seen: ReadonlySet<string> | undefined;

  constructor(context: Context) {
    this.#context = context;
  }

  /** A later plan is shown only as far as it says something new. */
  show({ plan, text, summary }: Planned): void {
    const { runner, options } = this.#context;
    if (summary === undefined) {
      this.#showText(text);
      return;
    }
    const { effects, brief } = summary;
    const [seen, stated] = [this.#seen, listEffects(effects)];
    const attention = [...(plan.problems ?? []), ...(brief?.doubts ?? [])].filter(
      (one) => !stated.includes(one),
    );
    const statements = [...stated, ...attention, ...(brief?.situation ?? [])];
    this.#seen = new Set(statements);
    if (seen !== undefined && statements.every((one) => seen.has(one))) return;
    // Without a prompt, nobody can ask for the details.
    const isAsked = runner.prompter.interactive && !options.yes && options.answers === undefined;
    const isBrief = brief !== undefined && isAsked && options.isVerbose !== true;
    const lines = isBrief
      ? [...brief.situation, ...effectsText(effects, attention)]
      : seen === undefined
        ? [text, '', ...effectsText(effects)]
        : [
            'The plan has changed:',
            ...effectsText(
              effects,
              attention.filter((one) => !seen.has(one)),
            ),
          ];
    runner.say(['', ...lines].join('\n'));
  }

  /** A plan lists its steps only once it has its consents. If nothing else has changed, only they are added. */
  #showText(text: string): void {
    const seen = this.#seen;
    const [, ...lines] = text.split('\n');
    const added = lines.filter((line) => !seen?.has(line));
    this.#seen = new Set(lines);
    this.#context.runner.say(seen !== undefined && added[0] === STEPS_HEADING ? added.join('\n') : text);
  }

  /** An input can change any part of a plan, so the next one is shown like the first. */
  forget(): void {
    this.#seen = undefined;
  }
}
