import { folded } from '../core/text.ts';
import { effectsText, listEffects } from '../plans/effects.ts';
import { mergeAlike, STEPS_HEADING } from '../plans/text.ts';
import { type Context, isAttended, type Planned } from './context.ts';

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
    const { runner } = this.#context;
    if (summary === undefined) {
      this.#showText(text);
      return;
    }
    const { effects, brief } = summary;
    const [seen, stated] = [this.#seen, listEffects(effects)];
    const attention = mergeAlike(
      [...(brief?.problems ?? plan.problems ?? []), ...(brief?.doubts ?? [])].filter(
        (one) => !stated.includes(one),
      ),
    );
    const situation = brief?.situation ?? [];
    const statements = [...stated, ...attention, ...situation];
    this.#seen = new Set(statements);
    if (seen !== undefined && statements.every((one) => seen.has(one))) return;
    const isBrief = brief !== undefined && this.#mayBeBrief();
    const news = attention.filter((one) => !seen?.has(one)).flatMap(attentionText);
    const head =
      seen !== undefined
        ? ['The plan has changed:', ...situation.filter((one) => !seen.has(one)), ...news]
        : isBrief
          ? [...situation, ...news]
          : [text, ''];
    // The effects come last, so that they are on the screen however long the rest is.
    runner.say([...head, ...effectsText(effects)].join('\n'));
  }

  /** Shows the effects again, after several questions have pushed them off the screen. */
  remind({ summary }: Planned): void {
    if (summary !== undefined) this.#context.runner.say(['', ...effectsText(summary.effects)].join('\n'));
  }

  /** For a plan that needs no decision, because it has no work or is already confirmed. */
  showTitle({ plan, text }: Planned): void {
    const [title = ''] = text.split('\n');
    const lines = [title, ...(plan.problems ?? []).flatMap(attentionText)];
    this.#context.runner.say(this.#mayBeBrief() ? lines.join('\n') : text);
  }

  /** Without a prompt, the operator cannot ask for the details. */
  #mayBeBrief(): boolean {
    return isAttended(this.#context) && !this.#context.options.isVerbose;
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

function attentionText(statement: string): string[] {
  return folded(statement, '  ! ');
}
