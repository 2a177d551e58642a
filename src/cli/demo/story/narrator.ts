/** Prints the story, and checks its claims. */
import { isDeepStrictEqual } from 'node:util';
import type { Terminal } from '../../../control/shell/terminal.ts';
import { paint } from '../../../control/text.ts';
import { clock } from '../clock.ts';

export class Narrator {
  readonly #out: Terminal['out'];

  constructor(out: Terminal['out']) {
    this.#out = out;
  }

  chapter(title: string): void {
    this.#line(`\n${paint.bold(title)}`);
  }

  say(text: string): void {
    this.#line(`${paint.dim(clock())}  ${text}`);
  }

  /** Prints the claim. Throws unless what was seen is what was expected. */
  check<T>(claim: string, seen: T, expected: T): void {
    const holds = isDeepStrictEqual(seen, expected);
    this.#line(`      ${holds ? `${paint.green('✓')}  ${claim}` : paint.red(`✗  Not true: ${claim}`)}`);
    if (!holds) throw new Error(`The demo expected ${JSON.stringify(expected)}, but saw ${JSON.stringify(seen)}.`);
  }

  #line(text: string): void {
    this.#out(`${text}\n`);
  }
}
