/** Shows the progress of a long command on standard error, because its output may go into a file or a pipe. */
import { printable } from '../../base/reporting/printable.ts';
import { toJson } from '../../control/json.ts';
import { paint } from '../../control/text.ts';
import type { CommandContext } from '../command.ts';

const progressEveryMs = 2_000;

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
  }, progressEveryMs);
  return { [Symbol.dispose]: () => clearInterval(timer) };
}
