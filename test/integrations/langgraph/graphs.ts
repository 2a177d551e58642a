/** Graphs for the tests, and a mesh whose maps can be watched. */
import { createHash } from 'node:crypto';
import { AIMessage, RemoveMessage } from '@langchain/core/messages';
import { MessagesAnnotation, MessagesDeltaValue, START, StateGraph, StateSchema } from '@langchain/langgraph';
import type { Mesh } from '../../../src/index.ts';

for (const name of ['LANGSMITH_TRACING', 'LANGSMITH_TRACING_V2', 'LANGCHAIN_TRACING', 'LANGCHAIN_TRACING_V2']) {
  delete process.env[name];
}

/** Text that has nothing in common with that of another seed. */
export const text = (seed: unknown, length = 200) =>
  createHash('shake256', { outputLength: length / 2 })
    .update(String(seed))
    .digest('hex');

export const on = (thread_id: string) => ({ configurable: { thread_id }, durability: 'sync' as const });
export const say = (content: string) => ({ messages: [{ role: 'user', content }] });
export const contents = (state: { messages: { content: unknown }[] }) => state.messages.map(({ content }) => content);

export const reply = (state: { messages: { content: unknown }[] }) => ({
  messages: [new AIMessage(text(state.messages.at(-1)?.content))],
});
export const chat = () => new StateGraph(MessagesAnnotation).addNode('model', reply).addEdge(START, 'model');

export const kinds = {
  'a list of messages': chat,
  'a subgraph that is given the messages': () =>
    new StateGraph(MessagesAnnotation).addNode('model', chat().compile()).addEdge(START, 'model'),
  'a delta channel': () =>
    new StateGraph(new StateSchema({ messages: MessagesDeltaValue })).addNode('model', reply).addEdge(START, 'model'),
  'a sliding window': () =>
    new StateGraph(MessagesAnnotation)
      .addNode('model', (state) => {
        const old = state.messages.slice(0, -39).map(({ id }) => new RemoveMessage({ id: id as string }));
        return { messages: [...old, ...reply(state).messages] };
      })
      .addEdge(START, 'model'),
} as unknown as Record<string, typeof chat>;

export const storedBytes = async (mesh: Mesh) => (await mesh.coordination.storage()).usedBytes;
export const keysIn = async (mesh: Mesh, name = 'langgraph.checkpoints') =>
  (await Array.fromAsync(mesh.coordination.map(name).entries())).map(({ key }) => key);

/** Calls `before` ahead of each call of a map. */
export function watched(mesh: Mesh, before: (method: string, args: unknown[]) => void | Promise<void>) {
  const map = (name: string) => {
    const real = mesh.coordination.map(name);
    const calls = (['get', 'set', 'compareAndSet', 'delete'] as const).map((method) => [
      method,
      async (...args: unknown[]) => {
        await before(method, args);
        return Reflect.apply(real[method], real, args);
      },
    ]);
    async function* entries(options: object) {
      await before('entries', [options]);
      for await (const entry of real.entries(options)) {
        await before('entry', [entry]);
        yield entry;
      }
    }
    return { name, ...Object.fromEntries(calls), entries };
  };
  return { coordination: { map } } as unknown as Mesh;
}
