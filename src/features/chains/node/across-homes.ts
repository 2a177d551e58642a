/** Reads and stops a chain. No home knows which others a chain has reached, so all are asked. */

import * as v from 'valibot';
import { ignoring } from '../../../base/catching.ts';
import { checkCall, functionOf, wholeFrom } from '../../../base/checks/arguments.ts';
import { QuorateError } from '../../../base/errors.ts';
import { storedRunId } from '../../../base/reporting/run-names.ts';
import type { OrderingOptions } from '../../../protocols/store/options.ts';
import { givenName, orderingOptions } from '../../../protocols/store/store.ts';
import type { Home, Homes } from '../../../work/homes/homes.ts';
import { acrossHomes, askEach } from '../../../work/homes/listing.ts';
import { noSuchRun } from '../../../work/workflows/handles/run-reader.ts';
import { accepted } from '../../../work/workflows/journal/refusals.ts';
import type { WorkflowRun } from '../../../work/workflows/workflows.ts';
import type { ChainOptions, RunTree, RunTreeOptions } from '../api/chains.ts';
import { type ChainMember, chainPage } from '../validator/queries.ts';
import { arrangeAsTree, type TreeRequest } from './tree.ts';

/**
 * Runs in the tree of a chain. The default is 200.
 * @limit Workflows
 */
const maxRunsInTree = 5_000;

const stopArguments = v.object({ id: givenName, ...acrossHomes, ...orderingOptions });
const treeArguments = v.object({
  ...stopArguments.entries,
  limit: v.optional(wholeFrom(1, maxRunsInTree), 200),
  isVisible: v.optional(functionOf<(id: string) => boolean>()),
});

export async function stopChain(homes: Homes, id: string, options: ChainOptions | undefined): Promise<void> {
  const { onAbsent, signal, timeoutMs } = checkCall('stopChain', stopArguments, options, { id });
  const command = { kind: 'journal.stopChain', origin: storedRunId(id) };
  const waiting = { signal, timeoutMs };
  const stop = async (home: Home): Promise<void> => {
    accepted(await home.store.client.repeat(command, waiting));
  };
  await askEach(homes.all(), stop, onAbsent);
}

export async function readTree(
  homes: Homes,
  runOf: (id: string) => WorkflowRun,
  id: string,
  options: RunTreeOptions | undefined,
): Promise<RunTree> {
  const {
    onAbsent,
    limit,
    isVisible = () => true,
    signal,
    timeoutMs,
  } = checkCall('tree', treeArguments, options, { id });
  const waiting = { signal, timeoutMs };
  const run = runOf(id);
  const status = await run.status({ largeValues: false, ...waiting }).catch(ignoring('NOT_FOUND'));
  const origin = status?.origin ?? run.id;
  const request = { including: run.id, limit, isVisible };
  // A long sleep begins a new chain, so a run can belong to one chain and be the origin of another. Both are read.
  const origins = [...new Set([origin, run.id])];
  const read = (home: Home) => Promise.all(origins.map((one) => readInHome(home, one, request, waiting)));
  const parts = (await askEach(homes.all(), read, onAbsent)).flat();
  const members = parts.flatMap((part) => part.members);
  if (members.length === 0) throw new QuorateError('NOT_FOUND', noSuchRun(id), { id });
  const isStopped = parts.some((part) => part.isStopped);
  return { origin: isVisible(origin) ? origin : undefined, ...arrangeAsTree(members, request), isStopped };
}

/** Reads the oldest visible runs of a chain in one home: all, or enough to show that the tree has more. */
async function readInHome(
  { store }: Home,
  origin: string,
  { including, limit, isVisible }: TreeRequest,
  waiting: OrderingOptions,
): Promise<{ readonly members: ChainMember[]; readonly isStopped: boolean }> {
  const members = new Map<string, ChainMember>();
  let isStopped = false;
  const query = { kind: 'journal.chain', origin, including };
  for await (const page of store.client.pages(query, chainPage, ({ next }) => next, waiting)) {
    isStopped ||= page.isStopped;
    for (const run of page.runs) {
      // The first page begins with the run `including`, which comes again in its order of arrival. Keep that position.
      members.delete(run.id);
      if (isVisible(run.id)) members.set(run.id, run);
    }
    if (members.size > limit + 1) break;
  }
  return { members: [...members.values()], isStopped };
}
