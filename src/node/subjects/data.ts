/** How the services of the core find, export and erase what they store for a subject. */

import { isNamedAfter } from '../../base/access/owned-ids.ts';
import type { SubjectItem } from '../../base/access/subjects.ts';
import { ignoring, isOneOf } from '../../base/catching.ts';
import { isQuorateError } from '../../base/errors.ts';
import { userIn } from '../../base/links/users.ts';
import { callersSchema, listSchema } from '../../work/workflows/journal/replies.ts';
import type { Found, Inventory, SubjectData } from './inventory.ts';

const hasReason =
  (...reasons: readonly string[]) =>
  (error: unknown): boolean =>
    isQuorateError(error, 'NOT_PERMITTED') && reasons.includes(`${error.data['reason']}`);

export const runData: SubjectData = {
  type: 'run',
  stage: 'work',
  async *find(inventory) {
    const { subject } = inventory;
    const runs = new Set((await Array.fromAsync(inventory.things('run'), ([id]) => id)).sort());
    // The journal's own index also has the workflows without a share.
    for await (const page of inventory.pages({ kind: 'journal.list', subject }, listSchema))
      for (const { id } of page.runs) runs.add(id);
    for (const name of runs) {
      // A share outlasts its run while others use one of its large values, and the id may then go to another run.
      const [found] = await inventory.ask({ kind: 'journal.callers', ids: [name] }, callersSchema);
      if (found?.[2] === subject) yield { item: { type: 'run', name }, isOwn: true };
    }
  },
  async *read({ parts, home, options }, { name }) {
    yield* await parts.workflows.at(home).get(name).history(options);
  },
  async remove({ parts, home, options }, { name }) {
    const run = parts.workflows.at(home).get(name);
    try {
      await run.delete(options).catch(ignoring('NOT_FOUND'));
      return true;
    } catch (error) {
      ignoring(hasReason('open', 'awaited', 'copying'))(error);
      // The validators have not cancelled a run that has no share, or that came in just before the tokens ended.
      if (hasReason('open')(error)) await run.cancel(options).catch(ignoring('NOT_FOUND', hasReason('ended')));
      return false;
    }
  },
};

export const taskData: SubjectData = {
  type: 'task',
  stage: 'work',
  async *find(inventory) {
    for await (const [name, key] of inventory.things('task')) yield { item: { type: 'task', name, key }, isOwn: true };
  },
  async *read({ home, options }, { name, key = '' }) {
    const task = await home.coordination.tasks(name).get(key, options);
    if (task !== undefined) yield task;
  },
  async remove({ home, options }, { name, key = '' }) {
    const queue = home.coordination.tasks(name);
    return (await queue.delete(key, options)) || (await queue.get(key, options)) === undefined;
  },
};

/** The topics and documents of an agent that others use are theirs too. */
const agentAbove = (name: string): SubjectItem[] =>
  name.includes('/') ? [{ type: 'agent', name: name.slice(0, name.lastIndexOf('/')) }] : [];

/** A topic or document is the subject's own if it is named after the subject, and nobody else uses it. */
export async function foundByName(inventory: Inventory, item: SubjectItem): Promise<Found> {
  // A site chooses the names of its users. It may erase a document by one, because it could also have emptied that.
  const user = (item.type === 'document' && userIn(inventory.user)) || inventory.user;
  // The mesh keeps a topic of its own for each A2A task of a subject.
  const isNamed = isNamedAfter(item.name, user) || item.name.startsWith('quorate/a2a/');
  return { item, isOwn: isNamed && !(await inventory.isShared(item, ...agentAbove(item.name))) };
}

export const streamData: SubjectData = {
  type: 'stream',
  stage: 'data',
  async *find(inventory) {
    const outputs = new Set(await Array.fromAsync(inventory.things('output'), ([name]) => name));
    for (const name of outputs) {
      const item = { type: 'stream', name } as const;
      yield { item, isOwn: !(await inventory.isShared(item)) };
    }
    for await (const [name] of inventory.things('stream'))
      if (!outputs.has(name)) yield foundByName(inventory, { type: 'stream', name });
  },
  async *read({ parts, options }, { name }) {
    const stream = parts.streams.get(name);
    try {
      for await (const entry of stream.read({ from: 'oldest', live: false, ...options }))
        if (entry.type === 'item') yield entry.value;
    } catch (error) {
      // A stream that has failed says so after its last item.
      const isEnd = isOneOf(error, 'HANDLER_FAILED', 'TIMED_OUT') && (await stream.info(options))?.state === 'failed';
      if (!isEnd) throw error;
    }
    options.signal?.throwIfAborted();
  },
  async remove({ parts, options }, { name }) {
    await parts.streams.get(name).delete(options);
    return true;
  },
};

export const documentData: SubjectData = {
  type: 'document',
  stage: 'data',
  async *find(inventory) {
    for await (const [name] of inventory.things('document')) yield foundByName(inventory, { type: 'document', name });
    for await (const { name, isOwn } of inventory.parts.documents.editedBy(inventory.subject))
      yield { item: { type: 'document', name }, isOwn };
  },
  async *read({ parts, options }, { name }) {
    yield await parts.documents.contentOf(name, options);
  },
  remove: ({ parts, user, options }, { name }) => parts.documents.erase(name, user, options).then(() => true),
};

export const entryData: SubjectData = {
  type: 'entry',
  stage: 'data',
  async *find(inventory) {
    for await (const [name, key] of inventory.things('entry'))
      yield { item: { type: 'entry', name, key }, isOwn: isNamedAfter(`${name}/${key}`, inventory.user) };
  },
  async *read({ home, options }, { name, key = '' }) {
    const entry = await home.coordination.map(name).get(key, options);
    if (entry !== undefined) yield entry.value;
  },
  async remove({ home, options }, { name, key = '' }) {
    await home.coordination.map(name).delete(key, options);
    return true;
  },
};

/** The answers that are kept for repeated requests are entries of maps. */
export const answerData: SubjectData = {
  ...entryData,
  type: 'answer',
  async *find(inventory) {
    for await (const [name, prefix] of inventory.things('answers')) {
      const entries = inventory.home.coordination
        .map(name)
        .entries({ prefix, largeValues: false, ...inventory.options });
      for await (const { key } of entries) yield { item: { type: 'answer', name, key }, isOwn: true };
    }
  },
};
