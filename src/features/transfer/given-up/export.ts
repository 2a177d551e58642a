/** Exports a group that this validator has left, from its own disk, so that following another gives nothing up for good. */
import { isInternal } from '../../../base/access/owned-ids.ts';
import type { Assembly } from '../../../node/parts.ts';
import { type CommandClient, ReadingClient } from '../../../protocols/store/store.ts';
import type { FormerGroup, FormerState } from '../../../work/homes/former-group.ts';
import { entriesOf } from '../../../work/workflows/handles/journal-pages.ts';
import { listSchema } from '../../../work/workflows/journal/replies.ts';
import { dataTypes } from '../api/export.ts';
import { lineText } from '../control/line-text.ts';
import { Export } from '../export/export.ts';
import { omitted, type Source } from '../export/source.ts';
import { withUndefinedListed } from '../format/undefined.ts';

export interface GivenUpParts extends Pick<Assembly<unknown>, 'options' | 'clock' | 'rng'> {
  readonly signal: AbortSignal;
}

export async function exportGivenUp(
  parts: GivenUpParts,
  home: string,
  { group, writeExport }: FormerGroup,
  state: FormerState,
): Promise<void> {
  if (writeExport === undefined || state.isBlank) return;
  const { options, clock, signal } = parts;
  const client = new ReadingClient(state, parts);
  const at = new Date(clock.wallNow());
  const source: Source = {
    mesh: options.mesh,
    at,
    // The revisions of this group mean nothing in another.
    present: client,
    omitted: [],
    homes: () => [{ name: home, at, client, inTurn: (read) => read() }],
    select: () => Promise.reject(new Error('unreachable: this export selects nothing')),
  };
  const mayRead = (_: unknown, name: string): boolean => !isInternal(name);
  const all = new Export(
    source,
    { conditions: undefined, only: dataTypes, prefix: '', isTable: false, mayRead },
    { signal },
  );
  async function* lines(): AsyncGenerator<string, void> {
    for await (const line of withUndefinedListed(all.lines())) {
      if (line.type === 'export-end') for await (const run of openRuns(client, signal)) yield lineText(run);
      yield lineText(line);
    }
  }
  const path = await writeExport(lines());
  options.logger.warn(
    `The agents, shared data and open calls of the former group are in ${path}. Take what you need with 'quorate import', repeat the calls that still matter, and delete the file.`,
    { former: group, path },
  );
}

/** An import starts no run, because only its owner knows what may run twice. So each is a line that imports pass over. */
async function* openRuns(client: CommandClient, signal: AbortSignal): AsyncGenerator<object, void> {
  const query = { kind: 'journal.list', open: true, details: true, links: true };
  for await (const { runs } of client.pages(query, listSchema, ({ next }) => next, { signal })) {
    for (const { id, workflow } of runs) {
      const first = await entriesOf(client, { kind: 'journal.read', id, details: true }, {}, { signal }).next();
      const stored = first.done || first.value.kind !== 'started' ? undefined : first.value.value;
      const input = stored instanceof Uint8Array ? await client.loadValue(stored, { signal }) : undefined;
      yield { ...omitted(`the open run '${id}'`), run: { id, workflow, input } };
    }
  }
}
