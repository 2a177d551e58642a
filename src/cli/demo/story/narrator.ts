/** Prints the story, and checks its claims. */
import { isDeepStrictEqual } from 'node:util';
import type { Terminal } from '../../../control/shell/terminal.ts';
import { paint } from '../../../control/text.ts';

/** Returns the time since the program started, for the margin. */
const clock = (): string => `${(performance.now() / 1000).toFixed(1).padStart(5)} s`;

export class Narrator {
  readonly #out: Terminal['out'];
  readonly #json: boolean;

  /** With `json`, it prints only the checks. */
  constructor(out: Terminal['out'], json = false) {
    this.#out = out;
    this.#json = json;
  }

  chapter(title: string): void {
    this.line(`\n${paint.bold(title)}`);
  }

  say(text: string): void {
    this.line(`${paint.dim(clock())}  ${text}`);
  }

  /** Prints the claim. Throws unless what was seen is what was expected. */
  check<T>(claim: string, seen: T, expected: T): void {
    const holds = isDeepStrictEqual(seen, expected);
    if (this.#json) this.#out(`${JSON.stringify({ claim, holds })}\n`);
    this.line(`      ${holds ? `${paint.green('✓')}  ${claim}` : paint.red(`✗  Not true: ${claim}`)}`);
    if (!holds) throw new Error(`The demo expected ${JSON.stringify(expected)}, but saw ${JSON.stringify(seen)}.`);
  }

  line(text: string): void {
    if (!this.#json) this.#out(`${text}\n`);
  }
}
