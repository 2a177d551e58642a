/** Ends the work of a subject in one home, and deletes what is the subject's alone. */

import { unlogged } from '../../base/access/attribution.ts';
import { agentOfRun } from '../../base/access/owned-ids.ts';
import type { Erasure, SubjectItem } from '../../base/access/subjects.ts';
import { pause } from '../../base/runtime/clock.ts';
import { notAHost, unwrap, useSchema } from '../../protocols/store/store.ts';
import type { Scope } from '../../work/ended-work.ts';
import { progressSchema } from '../../work/endings/commands.ts';
import { redactEntries } from '../../work/operations-log/home-log.ts';
import { cleanupsOf, eraseCleanup } from './cleanups.ts';
import { type Found, groupsOf, Inventory, type InventoryOptions, type SubjectParts } from './inventory.ts';

const atOnce = 64;
/** How long an erasure waits for the next cancelled run to end. */
const undoMs = 10_000;
const lookAgainMs = 200;
const progressMs = 25;

async function inPortions<T>(all: AsyncIterable<T> | Iterable<T>, act: (one: T) => Promise<unknown>): Promise<void> {
  const portion: T[] = [];
  for await (const one of all) if (portion.push(one) === atOnce) await Promise.all(portion.splice(0).map(act));
  await Promise.all(portion.map(act));
}

/** Cancels the actions of `defineAgent` that wait in a queue, and have never begun. */
function withdrawCalls(inventory: Inventory): Promise<void> {
  return inPortions(inventory.things('openRun'), async ([id]) => {
    const agent = agentOfRun(id);
    if (agent === undefined || !inventory.parts.definitions?.isDefined(agent)) return;
    const answer = await inventory.home.store.client.repeat({ kind: 'journal.withdraw', id }, inventory.options);
    if (!answer.ok && answer.code !== 'NOT_FOUND') unwrap(answer);
  });
}

/**
 * Resolves when the work is cancelled. With `unstored`, that is only the waiting actions of `defineAgent`: the callers of
 * a workflow or a queue were promised that what is stored will run.
 */
export async function cancelWork(inventory: Inventory, scope: Scope): Promise<void> {
  await endInOrder(inventory, scope);
  if (scope === 'unstored') await withdrawCalls(inventory);
}

async function endInOrder(inventory: Inventory, scope: Scope): Promise<void> {
  const { parts, home, options, subject: of } = inventory;
  unwrap(await home.store.client.repeat({ kind: 'endings.end', of, scope }, options));
  for (;;) {
    const { isDone, sparedKind } = await inventory.ask({ kind: 'endings.progress', of, scope }, progressSchema);
    if (isDone && sparedKind !== undefined) throw notAHost(sparedKind);
    if (isDone) return;
    await pause(parts.clock, progressMs, options.signal);
  }
}

export function sumOfErasures(all: readonly Erasure[]): Erasure {
  const kept = new Map(all.flatMap((one) => one.kept).map((item) => [JSON.stringify(item), item]));
  return { erased: all.reduce((sum, { erased }) => sum + erased, 0), kept: [...kept.values()] };
}

export async function eraseWithAliases(inventory: Inventory): Promise<Erasure> {
  const all = await inventory.withAliases();
  // The aliases share agents, and none of those may go while another's call is open.
  if (all.length > 1) await inPortions(all, (one) => cancelWork(one, 'all'));
  const erasures: Erasure[] = [];
  for (const one of all) erasures.push(await eraseFrom(one));
  for (const erase of inventory.parts.mentionErasers) erasures.push(await erase(inventory));
  // Only the inventory that has used a kind takes its agents for the user's own, and the others call them shared.
  const { erased, kept } = sumOfErasures(erasures);
  const isLeft = async ({ type, name }: SubjectItem): Promise<boolean> =>
    all.length === 1 || type !== 'agent' || inventory.hasAgent(name);
  const left = await Promise.all(kept.map(isLeft));
  return { erased, kept: kept.filter((_, at) => left[at]) };
}

/** Erases what one peer has sent for a user. It writes nothing in a home that has none of that. */
export async function eraseBrought(parts: SubjectParts, alias: string, options: InventoryOptions): Promise<Erasure> {
  const eraseIn = async (inventory: Inventory): Promise<Erasure[]> => {
    const [bytes] = await inventory.ask({ kind: 'subjects.use', of: alias }, useSchema);
    return bytes === 0 ? [] : [await eraseFrom(inventory)];
  };
  const all = groupsOf(parts.homes).map((home) => eraseIn(new Inventory(parts, home, alias, options)));
  return sumOfErasures((await Promise.all(all)).flat());
}

async function eraseFrom(inventory: Inventory): Promise<Erasure> {
  const { clock } = inventory.parts;
  const [shared, open]: [SubjectItem[], SubjectItem[]] = [[], []];
  let erased = 0;
  const erase = async ({ item, isOwn }: Found): Promise<void> => {
    if (!isOwn) shared.push(item);
    else if (await remove(inventory, item)) erased += 1;
    else open.push(item);
  };
  /** Repeats `count` until nothing is left, or that has not fallen for a while. */
  const drain = async (count: () => Promise<number>): Promise<void> => {
    for (let [least, since] = [await count(), clock.now()]; least > 0 && clock.now() < since + undoMs;) {
      await pause(clock, lookAgainMs, inventory.options.signal);
      const left = await count();
      if (left < least) [least, since] = [left, clock.now()];
    }
  };

  await cancelWork(inventory, 'all');
  // The deletion of an agent would cut off the undoing of its calls.
  await drain(async () => (await Array.fromAsync(inventory.things('openRun'))).length);
  for await (const found of inventory.agents()) await erase(found);
  const cleanups = new Set(await Array.fromAsync(cleanupsOf(inventory)));
  erased += cleanups.size;
  await drain(async () => {
    await inPortions([...cleanups], async (id) => (await eraseCleanup(inventory, id)) && cleanups.delete(id));
    return cleanups.size;
  });
  erased -= cleanups.size;
  await drain(async () => {
    open.length = 0;
    await inPortions(inventory.find('work'), erase);
    return open.length;
  });
  await inPortions(inventory.find('data'), erase);
  for (const name of cleanups) open.push({ type: 'run', name });
  await noteEnd(inventory);
  await redactEntries(inventory.home.store, inventory.subject, inventory.options);
  const kept = (items: SubjectItem[], reason: 'shared' | 'open') => items.map((item) => ({ ...item, reason }));
  return { erased, kept: [...kept(open, 'open'), ...kept(shared, 'shared')] };
}

/** An export that was made during the erasure may still have the subject's data, and must not bring it back. */
async function noteEnd({ home, subject, options }: Inventory): Promise<void> {
  unwrap(await home.store.client.repeat({ kind: 'endings.erased', of: subject }, options));
}

/** Returns false if it cannot be deleted yet. */
async function remove(inventory: Inventory, item: SubjectItem): Promise<boolean> {
  if (item.type !== 'agent') return inventory.dataOf(item).remove(inventory, item);
  const options = { ...inventory.options, [unlogged]: true };
  await inventory.parts.agents.delete(item.name, options);
  return true;
}
