/** Reads the history of a run, with as many of its values as is reasonable to hold in memory. */
import { valueBytes } from '../../base/encoding/value-reference.ts';
import { isQuorateError } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import { type Sentences, understood } from '../../protocols/coordination/client/answers.ts';
import type { CommandClient } from '../../protocols/coordination/client/client.ts';
import type { OrderingOptions } from '../../protocols/coordination/client/ordering.ts';
import { decoded } from './failures.ts';
import { type Entry, entriesSchema, isLargeValue } from './journal/commands.ts';
import { accepted } from './journal/refusals.ts';
import type { HistoryOptions, WorkflowEvent } from './workflows.ts';

/** The most bytes of values in a history. No run in format 5 has more, so that is never asked for an outline. */
const maxHistoryBytes = 16 << 20;

export async function historyOf(
  client: CommandClient,
  id: string,
  sentences: Sentences,
  { last, largeValues = true, ...options }: HistoryOptions,
): Promise<readonly WorkflowEvent[]> {
  // Format 5 cannot skip entries, but its runs are small.
  const skip = last !== undefined && (await client.isUpgraded(options)) && { last };
  const events: WorkflowEvent[] = [];
  let room = maxHistoryBytes;
  for (let after: number | undefined = 0; after !== undefined; ) {
    const query = { kind: room > 0 ? 'journal.read' : 'journal.outline', id, after, ...(after === 0 && skip) };
    const page: { entries: Entry[]; next?: number | undefined } = understood(
      entriesSchema,
      accepted(await client.query(query, options), sentences),
    );
    for (const { kind, at, node, name, tries, value: stored } of page.entries) {
      const event = {
        at,
        what: kind as WorkflowEvent['what'],
        node: node as NodeId,
        name: kind === 'started' ? undefined : name,
        tries,
      };
      const bytes = typeof stored === 'object' ? valueBytes(stored) : (stored ?? 0);
      if (typeof stored === 'number' || (isLargeValue(stored) && (bytes > room || !largeValues))) {
        events.push({ ...event, value: undefined, omittedBytes: bytes });
      } else {
        room -= bytes;
        const value = isLargeValue(stored) ? await loadIfKept(client, stored as Uint8Array, options) : stored;
        events.push({ ...event, value: decoded(value) });
      }
    }
    after = page.next;
  }
  return last === undefined ? events : events.slice(-last);
}

/** Loads a value. Returns undefined if its run has dropped it since it was read. */
export async function loadIfKept(
  client: CommandClient,
  stored: Uint8Array,
  options: OrderingOptions | undefined,
): Promise<Uint8Array | undefined> {
  try {
    return await client.load(stored, options);
  } catch (error) {
    if (isQuorateError(error, 'NOT_FOUND')) return undefined;
    throw error;
  }
}
