import { printable } from '../../base/reporting/printable.ts';
import { toJson } from '../../control/json.ts';
import type { Operation } from '../../control/operation.ts';
import { chooseNode } from '../../control/shell/running-node.ts';
import { few, paint, plural } from '../../control/text.ts';
import type { Value, WorkflowStatus } from '../../index.ts';
import type { CliCommand, CommandContext } from '../command.ts';
import { asking } from '../operation-command.ts';

/** The most open runs that are read, and the most owed ones. */
const limit = 10_000;

export function deleteAgent(operation: Operation): CliCommand {
  return {
    ...operation,
    async run(input, context) {
      const lists = await unfinishedRuns(
        { agent: input['id'], timeoutMs: input['timeoutMs'] } as Record<string, Value>,
        context,
      );
      const code = await asking(operation).run(input, context);
      const ended = lists.flat().flatMap(({ id, caller, topic }) => ((caller ?? topic) === undefined ? [] : [id]));
      if (ended.length === 0) return code;
      const hasMore = lists.some(({ length }) => length === limit);
      const count = `${hasMore ? 'at least ' : ''}${plural(ended.length, 'message')}`;
      const text = printable(`This has also deleted ${count} that had not taken effect: ${few(ended, 3)}`);
      // Scripts read standard output as the one reply.
      context.terminal.err(`${context.json ? toJson({ ended, hasMore }) : paint.yellow(text)}\n`);
      return code;
    },
  };
}

async function unfinishedRuns(
  wanted: Record<string, Value>,
  { node, interrupted }: CommandContext,
): Promise<WorkflowStatus[][]> {
  // Only an agent KIND/KEY gets messages.
  if (!String(wanted['agent']).includes('/')) return [];
  using client = (await chooseNode(node)).client;
  const list = async (which: Record<string, Value>): Promise<WorkflowStatus[]> =>
    (await client.request(
      'workflows list',
      { ...wanted, ...which, limit },
      interrupted,
    )) as unknown as WorkflowStatus[];
  return [await list({ open: true }), await list({ owed: true })];
}
