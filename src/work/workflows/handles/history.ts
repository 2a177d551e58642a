/** Reads the history of a run, with as many of its values as is reasonable to hold in memory. */
import { valueBytes } from '../../../base/encoding/value-reference.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import type { CommandClient } from '../../../protocols/store/store.ts';
import { decoded } from '../failures.ts';
import { isLargeValue, isNote } from '../journal/commands.ts';
import type { HistoryOptions, WorkflowEvent } from '../workflows.ts';
import { loadIfKept, maxListedBytes, type Page, type ReadPage } from './journal-pages.ts';

export async function eventsIn(
  client: CommandClient,
  read: ReadPage,
  { first, last, largeValues = true, ...options }: HistoryOptions,
): Promise<readonly WorkflowEvent[]> {
  const events: WorkflowEvent[] = [];
  let room = maxListedBytes;
  let after: number | undefined = last !== undefined && first === undefined ? await startOfLast(read, last) : 0;
  while (after !== undefined && events.length !== first) {
    const page: Page = await read({ kind: room > 0 ? 'journal.read' : 'journal.outline', after });
    for (const { kind, at, node, name, tries, value: stored } of page.entries.filter((entry) => !isNote(entry))) {
      if (events.length === first) break;
      const what = kind as WorkflowEvent['what'];
      const event = { at, what, node: node as NodeId, name: kind === 'started' ? undefined : name, tries };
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

/** Returns the index from which the journal has `count` entries that are not notes, or 0 if it has fewer. */
async function startOfLast(read: ReadPage, count: number): Promise<number> {
  for (let last = count; ; last = Math.min(4 * last, Number.MAX_SAFE_INTEGER)) {
    const indexes: number[] = [];
    let page = await read({ kind: 'journal.outline', last });
    const isWhole = page.from === 0;
    for (;;) {
      for (const [at, entry] of page.entries.entries()) if (!isNote(entry)) indexes.push((page.from ?? 0) + at);
      if (page.next === undefined) break;
      page = await read({ kind: 'journal.outline', after: page.next });
    }
    if (isWhole || indexes.length >= count) return indexes.at(-count) ?? 0;
  }
}
