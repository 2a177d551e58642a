/** Reads all that a subject has in one home, a piece at a time. */
import { itemsOf } from '../../agents/shared/lists/reading.ts';
import type { ExportedItem, SubjectItem } from '../../base/access/subjects.ts';
import { ignoring } from '../../base/catching.ts';
import type { Value } from '../../base/value.ts';
import type { Inventory } from './inventory.ts';

export async function* exportWithAliases(inventory: Inventory): AsyncGenerator<ExportedItem, void> {
  const ofAgents = new Set<string>();
  for (const one of await inventory.withAliases()) yield* exportFrom(one, ofAgents);
}

/** `ofAgents` collects the agents that have been exported, and their belongings. */
async function* exportFrom(inventory: Inventory, ofAgents: Set<string>): AsyncGenerator<ExportedItem, void> {
  const keyOf = ({ type, name }: SubjectItem): string => `${type} ${name}`;
  for (const all of [inventory.agents(), inventory.find('work'), inventory.find('data')]) {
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
    const query = { kind: 'states.items', id, token: 0, list, end };
    for await (const { items } of itemsOf(home.store.client, query, options))
      for (const value of items) yield { type: 'list', name: id, key: list, value };
  }
}

async function* contentOf(inventory: Inventory, item: SubjectItem): AsyncGenerator<ExportedItem, void> {
  try {
    for await (const value of inventory.dataOf(item).read(inventory, item)) yield { ...item, value: value as Value };
  } catch (error) {
    // Its retention has ended meanwhile.
    ignoring('NOT_FOUND')(error);
  }
}
