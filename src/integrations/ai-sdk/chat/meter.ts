/** Counts the tokens of one attempt at a model call. Providers report them last, or never, so the rest is a guess. Pure. */
import {
  type CallParams,
  guessInput,
  guessPart,
  guessTokens,
  type ModelPart,
  toldOr,
  type Usage,
} from '../token-count.ts';

/** The journal has this on the answer or the error of an attempt. An error's field named like a token would be blanked. */
export interface Cost {
  /** The run that has made the attempt. */
  readonly run: string;
  readonly input: number;
  readonly output: number;
}

export class Meter {
  request: CallParams | undefined;
  #usage: Usage | undefined;
  #output = 0;
  /** The tool calls whose input has been counted in its deltas. */
  readonly #streamed = new Set<string>();

  add(part: ModelPart): void {
    this.#output += guessPart(part);
    if (part.type === 'finish') this.#usage = part.usage;
    if (part.type === 'tool-input-delta') this.#streamed.add(part.id);
    if (part.type === 'tool-call' && !this.#streamed.has(part.toolCallId)) this.#output += guessTokens(part.input);
  }

  /** Whether the provider has shown that it worked on the request. */
  get hasBegun(): boolean {
    return this.#output > 0 || Boolean(this.#usage?.inputTokens?.total);
  }

  costFor(run: string): Cost {
    return {
      run,
      input: toldOr(this.#usage?.inputTokens?.total, () => (this.request ? guessInput(this.request) : 0)),
      output: toldOr(this.#usage?.outputTokens?.total, () => this.#output),
    };
  }
}
