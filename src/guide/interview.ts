import { consentFlags, flagsText } from '../core/commandLine.ts';
import { grouped } from '../core/compare.ts';
import { type ConsentFlag, decodeConsent, RISK_MEANINGS } from '../core/consent.ts';
import { DrError, refusal } from '../core/errors.ts';
import { inputArguments, type MissingInput, nameInput } from '../core/missingInput.ts';
import { byName, listOf, logsText } from '../core/text.ts';
import type { Requirements } from '../plans/requirements.ts';
import { answerKey, answerTo, ask } from './ask.ts';
import { type Context, isAttended, TOGETHER } from './context.ts';
import type { RunStep } from './format.ts';
import { consentExplained, paragraph } from './text.ts';

/** The answer that declines a consent, and lets the playbook continue without that log. */
const SKIP = 'skip';

/** Obtains the consents and inputs that the plans of one command lack, from the operator or an answers file. */
export class Interview {
  readonly #context: Context;
  readonly #step: RunStep;
  readonly #item: string;
  /** A resumed run asks for these again, so that a wrong value can be corrected. */
  readonly #inputs = new Map<string, readonly string[]>();

  constructor(context: Context, step: RunStep, item: string) {
    this.#context = context;
    this.#step = step;
    this.#item = item;
  }

  get inputArguments(): string[] {
    return [...this.#inputs.values()].flat();
  }

  /** No question is asked twice. If its answer did not satisfy the plan, the plan's refusal says why. */
  listOpen(requirements: Requirements): Pick<Requirements, 'consents' | 'inputs'> {
    const given = this.#context.progress.consents(this.#step.id, this.#item);
    const offered = requirements.optionalConsents.filter((flag) => this.#findOffer(flag) !== undefined);
    const isOpen = (input: MissingInput) =>
      !this.#inputs.has(nameInput(input)) &&
      (input.ifOmitted === undefined || this.#canAnswer(nameInput(input)));
    return {
      consents: [...new Set([...requirements.consents, ...offered])].filter((flag) => !given.includes(flag)),
      inputs: requirements.inputs.filter(isOpen),
    };
  }

  /** Returns false if every input was omitted, so that the plan stays as it is. */
  async askInputs(inputs: readonly MissingInput[]): Promise<boolean> {
    const before = this.inputArguments.length;
    const settled = new Set<string | undefined>();
    for (const input of inputs) {
      const { flag, question, ifOmitted } = input;
      // An input that only averts the same loss as a supplied one is left to the next plan, if that still lacks it.
      if (ifOmitted !== undefined && settled.has(ifOmitted)) continue;
      const answer = await ask(this.#context, {
        ...this.#locate(nameInput(input)),
        kind: 'text',
        message: ifOmitted === undefined ? question : `${question} (Enter skips this. ${ifOmitted})`,
        ...(ifOmitted !== undefined && { initial: '' }),
        explanation: `The evidence does not contain this value. The step is planned again with it, as ${flag}.`,
      });
      const values = [answer].flat().filter((value) => value !== '');
      if (values.length > 0) settled.add(ifOmitted);
      this.#inputs.set(
        nameInput(input),
        values.flatMap((value) => inputArguments(input, value)),
      );
    }
    return this.inputArguments.length > before;
  }

  /** Discards the inputs that were typed. Returns false if there are none, so that asking again is useless. */
  discardTypedInputs(): boolean {
    const typed = [...this.#inputs].filter(([name, words]) => words.length > 0 && !this.#isPrepared(name));
    for (const [name] of typed) this.#inputs.delete(name);
    return typed.length > 0;
  }

  /**
   * The operator accepts a risk by typing the name of its flag, never by answering yes. One answer covers a
   * risk that several logs or nodes share, but only for those that this plan names. `remind` is called whenever
   * the answers may have pushed the plan off the screen.
   */
  async askConsents(flags: readonly ConsentFlag[], planText: string, remind: () => void): Promise<void> {
    for (const [index, { flag, covered }] of this.#listQuestions(flags).entries()) {
      await this.#askConsent(flag, covered, planText);
      if (index % 2 === 1 && isAttended(this.#context)) remind();
    }
  }

  #listQuestions(flags: readonly ConsentFlag[]): { flag: ConsentFlag; covered: readonly ConsentFlag[] }[] {
    const brief = consentFlags(flags);
    const shared = brief
      .filter((flag) => !flags.includes(flag) && this.#canAnswer(flag))
      .map((flag) => ({
        flag,
        covered: flags.filter(
          (one) => !brief.includes(one) && kindOf(one) === kindOf(flag) && !this.#isPrepared(one),
        ),
      }))
      .filter(({ covered }) => covered.length > 0);
    const open = flags.filter((flag) => !shared.some(({ covered }) => covered.includes(flag)));
    // An answers file has a key for each flag.
    const groups = grouped(open, (flag): string => (isAttended(this.#context) ? kindOf(flag) : flag));
    return [
      ...shared,
      ...[...groups.values()].flatMap((covered) => covered.slice(0, 1).map((flag) => ({ flag, covered }))),
    ];
  }

  async #askConsent(flag: ConsentFlag, covered: readonly ConsentFlag[], planText: string): Promise<void> {
    const { runner, record } = this.#context;
    const offer = this.#findOffer(flag);
    if (offer === undefined && !this.#canAnswer(flag)) throw this.#unexpected(flag);
    const meaning = offer ?? RISK_MEANINGS[decodeConsent(flag).kind];
    const canSkip = this.#step.each?.partial === true;
    const logs = covered.flatMap((one) => decodeConsent(one).subject ?? []);
    const introduction = listOf(
      meaning,
      !covered.includes(flag) && `This applies to ${logsText(logs)}.`,
      canSkip &&
        `To ${this.#item === TOGETHER ? 'decide for each log' : `leave log ${this.#item} as it is`}, answer ${SKIP}.`,
    );
    const word = covered.includes(flag)
      ? [kindOf(flag), ...logs.toSorted(byName)].join(' ')
      : consentWord(flag);
    runner.say(['', ...paragraph(introduction.join(' '), '  ')].join('\n'));
    const { value, by } = await answerTo(this.#context, {
      ...this.#locate(flag),
      kind: 'typed',
      message: `Type ${word} to accept that risk:`,
      word,
      ...(canSkip && { declineWord: SKIP }),
      explanation: `${planText}\n\n${consentExplained(flag)}`,
    });
    if (value === SKIP)
      throw refusal('E_CONSENT_MISSING', {
        message: `You did not accept ${flag}.`,
        hint: 'Run `vlog-dr guide` when you have decided.',
      });
    for (const one of covered) {
      const answer = { type: 'answer', ...this.#locate(one), value: consentWord(one), by } as const;
      await record(`answer ${answerKey(answer)}`, async () => answer);
    }
  }

  /** A risk that the playbook does not foresee is a refusal for safety, and not a mistake in the answers. */
  #unexpected(flag: ConsentFlag): DrError {
    const key = answerKey(this.#locate(flag));
    return new DrError('E_CONSENT_MISSING', {
      message: `The plan needs ${flagsText([flag])}. Nothing was changed by this step.`,
      hint: `Resume the playbook in a terminal, or set \`${key}\` to "${consentWord(flag)}" in its answers file.`,
      context: { needs: [flag], key },
    });
  }

  #findOffer(flag: ConsentFlag): string | undefined {
    return this.#step.consents?.[decodeConsent(flag).kind];
  }

  #locate(question: string): { step: string; item?: string; question: string } {
    return { step: this.#step.id, ...(this.#item !== '' && { item: this.#item }), question };
  }

  #isPrepared(question: string): boolean {
    return this.#context.options.answers?.answers[answerKey(this.#locate(question))] !== undefined;
  }

  #canAnswer(question: string): boolean {
    return this.#context.runner.prompter.interactive || this.#isPrepared(question);
  }
}

function kindOf(flag: ConsentFlag): string {
  return decodeConsent(flag).kind;
}

function consentWord(flag: ConsentFlag): string {
  const { kind, subject } = decodeConsent(flag);
  return listOf<string>(kind, subject).join(' ');
}
