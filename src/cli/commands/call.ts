/** `quorate call`. With `--all`, it also says how many matching agents it has not called. */

import { homesInWords } from '../../base/absent-homes.ts';
import { isQuorateError } from '../../base/errors.ts';
import { toJson } from '../../control/json.ts';
import type { Operation } from '../../control/operation.ts';
import { readable } from '../../control/shell/readable.ts';
import { chooseNode } from '../../control/shell/running-node.ts';
import { paint, plural } from '../../control/text.ts';
import type { FoundAgents, Value } from '../../index.ts';
import type { CliCommand, CommandContext } from '../command.ts';
import { asking } from '../operation-command.ts';

/** The count stops after this many pages, so that it cannot take much longer than the calls. */
const maxPages = 20;
const limit = 1_000;

interface Skipped {
  asleep: number;
  /** Mostly agents with a home, which are in the registry only at their host. */
  awake: number;
  /** Why more may have been skipped. */
  incomplete?: string;
}

export function call(operation: Operation): CliCommand {
  return {
    ...operation,
    async run(input, context) {
      if (input['all'] !== true) return asking(operation).run(input, context);
      const called = new Set<string>();
      const command = asking(operation, (reply) => called.add((reply as { readonly agent: string }).agent));
      const report = async (): Promise<void> => {
        if (!context.interrupted.aborted) warn(await countSkipped(input['where'] as Value, called, context), context);
      };
      try {
        const code = await command.run(input, context);
        await report();
        return code;
      } catch (error) {
        // With --json, scripts read standard error as one error.
        if (isQuorateError(error, 'NO_MATCH') && !context.json) await report();
        throw error;
      }
    },
  };
}

async function countSkipped(where: Value, called: ReadonlySet<string>, context: CommandContext): Promise<Skipped> {
  const skipped: Skipped = { asleep: 0, awake: 0 };
  try {
    for await (const { agents, absent, indexing, next } of pagesOf(where, context)) {
      for (const { id, node } of agents) if (!called.has(id)) skipped[node === undefined ? 'asleep' : 'awake'] += 1;
      if (indexing.length > 0) skipped.incomplete = 'Their metadata is still being indexed.';
      if (absent !== undefined) skipped.incomplete = `The validators of ${homesInWords(absent)} did not answer.`;
      if (next === undefined) return skipped;
    }
    return { ...skipped, incomplete: 'There are too many to count.' };
  } catch (error) {
    // The calls were made, so a failed count must not look like their failure.
    if (!isQuorateError(error)) throw error;
    return { ...skipped, incomplete: error.message };
  }
}

async function* pagesOf(where: Value, { node, interrupted }: CommandContext): AsyncGenerator<FoundAgents, void> {
  using client = (await chooseNode(node)).client;
  let after: string | undefined;
  for (let pages = 0; pages < maxPages; pages++) {
    const page = (await client.request(
      'agents search',
      { where, limit, after },
      interrupted,
    )) as unknown as FoundAgents;
    yield page;
    after = page.next;
  }
}

/** Writes to standard error, because scripts take each line of the output for a reply. */
function warn(skipped: Skipped, { terminal, json }: CommandContext): void {
  const { asleep, awake, incomplete } = readable(skipped);
  const lines = [
    asleep > 0 && `Skipped ${plural(asleep, 'sleeping agent')}: --all wakes none.`,
    awake > 0 && `Skipped ${plural(awake, 'awake agent')}: one with a home is reached only through its own node.`,
    incomplete !== undefined && `Further sleeping agents may have been skipped. ${incomplete}`,
  ].filter(Boolean);
  if (lines.length === 0) return;
  const advice = "To call an action of each, use 'quorate agents call-each' with the same terms.";
  terminal.err(`${json ? toJson({ skipped }) : paint.yellow([...lines, advice].join('\n'))}\n`);
}
