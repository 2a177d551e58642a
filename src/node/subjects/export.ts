/** Reads all that a subject has in one home, a piece at a time. */
import { segmentsSchema } from '../../agents/shared/states/commands.ts';
import type { ExportedItem, SubjectItem } from '../../base/access/subjects.ts';
import { ignoring, isOneOf } from '../../base/catching.ts';
import type { Value } from '../../base/value.ts';
import { participantsSchema } from '../../features/rounds/validator/replies.ts';
import type { Stream } from '../../work/streams/streams.ts';
import type { Inventory } from './inventory.ts';

export async function* exportWithAliases(inventory: Inventory): AsyncGenerator<ExportedItem, void> {
  const ofAgents = new Set<string>();
  for (const one of await inventory.withAliases()) yield* exportFrom(one, ofAgents);
}

/** `ofAgents` collects the agents that have been exported, and their belongings. */
async function* exportFrom(inventory: Inventory, ofAgents: Set<string>): AsyncGenerator<ExportedItem, void> {
  const keyOf = ({ type, name }: SubjectItem): string => `${type} ${name}`;
  for (const all of [inventory.agents(), inventory.work(), inventory.data()]) {
    for await (const { item, isOwn, belongings = [] } of all) {
      if (ofAgents.has(keyOf(item))) continue;
      if (!isOwn) yield { ...item, isShared: true };
      else if (item.type === 'agent') yield* ofAgent(inventory, item.name);
      else yield* contentOf(inventory, item);
      if (isOwn && item.type === 'agent') ofAgents.add(keyOf(item));
      for (const one of belongings) {
        ofAgents.add(keyOf(one));
        yield* contentOf(inventory, one);
      }
    }
  }
}

async function* ofAgent(inventory: Inventory, id: string): AsyncGenerator<ExportedItem, void> {
  const { parts, home, options } = inventory;
  const agent = await parts.agents.inspect(id, options);
  if (agent === undefined) return;
  yield { type: 'agent', name: id, value: agent.state };
  for (const [list, end] of Object.entries(agent.lists)) {
    for (let start = 0; start < end; ) {
      const segments = await inventory.ask({ kind: 'states.items', id, token: 0, list, start, end }, segmentsSchema);
      if (segments.length === 0) break;
      for (const [first, count, stored] of segments) {
        const items = await home.store.client.loadValue<Value[]>(stored, options);
        for (const value of items.slice(start - first, count)) yield { type: 'list', name: id, key: list, value };
        start = first + count;
      }
    }
  }
}

async function* contentOf(inventory: Inventory, item: SubjectItem): AsyncGenerator<ExportedItem, void> {
  try {
    for await (const value of valuesOf(inventory, item)) yield { ...item, value: value as Value };
  } catch (error) {
    // Its retention has ended meanwhile.
    ignoring('NOT_FOUND')(error);
  }
}

async function* valuesOf(inventory: Inventory, { type, name, key = '' }: SubjectItem) {
  const { parts, home, options } = inventory;
  if (type === 'run') yield* await parts.workflows.at(home).get(name).history(options);
  else if (type === 'stream') yield* itemsOf(parts.streams.get(name), options);
  else if (type === 'document') {
    using visit = await parts.documents.visit(name, { subject: '', ...options });
    visit.follow();
    yield (await visit.next()).update;
  } else if (type === 'message') {
    const stored = (await inventory.message(key))?.value;
    if (stored !== undefined) yield await home.store.client.loadValue(stored, options);
  } else if (type === 'round') {
    const { seats } = await inventory.ask(
      { kind: 'rounds.seats', id: name, subject: inventory.subject },
      participantsSchema,
    );
    for (const { state, value } of seats)
      yield { state, ...(value && { value: await home.store.client.loadValue(value, options) }) };
  } else if (type === 'task') {
    const task = await home.coordination.tasks(name).get(key, options);
    if (task !== undefined) yield task;
  } else {
    const entry = await home.coordination.map(name).get(key, options);
    if (entry !== undefined) yield entry.value;
  }
}

async function* itemsOf(stream: Stream, options: Inventory['options']): AsyncGenerator<unknown, void> {
  try {
    for await (const entry of stream.read({ from: 'oldest', live: false, ...options }))
      if (entry.type === 'item') yield entry.value;
  } catch (error) {
    // A stream that has failed says so after its last item.
    const isEnd = isOneOf(error, 'HANDLER_FAILED', 'TIMED_OUT') && (await stream.info(options))?.state === 'failed';
    if (!isEnd) throw error;
  }
  options.signal?.throwIfAborted();
}
