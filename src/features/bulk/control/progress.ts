/** Streams the progress of a count or a dry run to the command line. Their own routes have a single reply. */

import { whenSettled } from '../../../base/catching.ts';
import { QuorateError } from '../../../base/errors.ts';
import { realClock } from '../../../base/runtime/clock.ts';
import { within } from '../../../base/runtime/waiting.ts';
import { argument, json, text } from '../../../control/field.ts';
import { checkInput, operation } from '../../../control/operation.ts';
import { selections, type WatchedContext } from '../../selections/control/operations.ts';
import { bulkChanges } from './operations.ts';

/** The last one has the reply. */
export interface Watched {
  readonly progress?: string;
  readonly reply?: unknown;
}

const everyMs = 500;

export const withProgress = operation({
  name: 'with-progress',
  access: 'local',
  summary: 'run a count or a bulk change, and tell how far it has got',
  input: { name: argument('<name>', 'the operation', text), input: argument('<input>', 'its input', json) },
  async *run(mesh, { name, input }, context): AsyncGenerator<Watched, void> {
    const watched = [...selections, ...bulkChanges]
      .flatMap((group) => group.operations)
      .find((one) => one.name === name);
    if (watched === undefined) throw new QuorateError('INVALID_ARGUMENT', `'${name}' does not tell its progress.`);
    let progress: string | undefined;
    let hasEnded = false;
    const watching: WatchedContext = { ...context, onProgress: (latest) => (progress = latest) };
    const reply = watched.run(mesh, checkInput(watched, input), watching) as Promise<unknown>;
    const ended = whenSettled(reply).then(() => (hasEnded = true));
    for (await within(realClock, everyMs, ended); !hasEnded; await within(realClock, everyMs, ended))
      if (progress !== undefined) yield { progress };
    yield { reply: await reply };
  },
});
