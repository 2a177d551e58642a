/** Tells how far a long command has got, on standard error, because its output may go into a file or a pipe. */

import { isQuorateError } from '../base/errors.ts';
import { printable } from '../base/reporting/printable.ts';
import type { Value } from '../base/value.ts';
import { toJson } from '../control/json.ts';
import type { chooseNode } from '../control/shell/running-node.ts';
import { paint } from '../control/text.ts';
import { type Watched, withProgress } from '../features/bulk/control/progress.ts';
import type { CommandContext } from './command.ts';

type Client = Awaited<ReturnType<typeof chooseNode>>['client'];

const everyMs = 2_000;

export interface Progress {
  /** What `--json` prints under `progress`. */
  readonly progress: object;
  readonly words: string;
}

/** Prints until it is disposed of. It also prints while nothing moves, so that a wait does not look like a hang. */
export function showProgress({ terminal, json }: CommandContext, read: () => Progress | undefined): Disposable {
  const timer = setInterval(() => {
    const { progress, words } = read() ?? {};
    if (words !== undefined) terminal.err(`${json ? toJson({ progress }) : paint.dim(printable(words))}\n`);
  }, everyMs);
  return { [Symbol.dispose]: () => clearInterval(timer) };
}

/** The progress of a selection or a dry run. With `--json`, it prints nothing. */
export class ProgressLines implements Disposable {
  readonly #interrupted: AbortSignal;
  readonly #shown: Disposable;
  #text = 'Still reading';

  constructor(context: CommandContext) {
    const began = performance.now();
    const words = (): string => `${this.#text} after ${Math.round((performance.now() - began) / 1_000)} s …`;
    this.#interrupted = context.interrupted;
    this.#shown = showProgress(context, () => (context.json ? undefined : { progress: {}, words: words() }));
  }

  set(text: string): void {
    this.#text = text;
  }

  /** Sends a count or a dry run, and follows its progress. */
  async request(client: Client, name: string, input: Record<string, Value>): Promise<unknown> {
    try {
      for await (const one of client.stream(withProgress.name, { name, input }, this.#interrupted)) {
        const { progress, reply } = one as Watched;
        if (progress === undefined) return reply;
        this.set(progress);
      }
    } catch (error) {
      // A node that lacks the operation still answers the request itself.
      if (!isQuorateError(error) || !error.message.includes(`no operation '${withProgress.name}'`)) throw error;
    }
    return client.request(name, input, this.#interrupted);
  }

  [Symbol.dispose](): void {
    this.#shown[Symbol.dispose]();
  }
}
