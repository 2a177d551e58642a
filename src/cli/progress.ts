/** Tells on standard error how far a long command has got. A quick one, and one with `--json`, print nothing. */

import { isQuorateError } from '../base/errors.ts';
import type { Value } from '../base/value.ts';
import type { chooseNode } from '../control/shell/running-node.ts';
import { paint } from '../control/text.ts';
import { type Watched, withProgress } from '../features/bulk/control/progress.ts';
import type { CommandContext } from './command.ts';

type Client = Awaited<ReturnType<typeof chooseNode>>['client'];

const everyMs = 2_000;

export class ProgressLines implements Disposable {
  readonly #interrupted: AbortSignal;
  readonly #timer: NodeJS.Timeout | undefined;
  #text = 'Still reading';

  constructor({ terminal, json, interrupted }: CommandContext) {
    const began = performance.now();
    const print = (): void =>
      terminal.err(`${paint.dim(`${this.#text} after ${Math.round((performance.now() - began) / 1_000)} s …`)}\n`);
    this.#interrupted = interrupted;
    this.#timer = json ? undefined : setInterval(print, everyMs);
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
    clearInterval(this.#timer);
  }
}
