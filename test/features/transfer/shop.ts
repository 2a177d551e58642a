/** The application that the tests of imports use. */
import { exportData } from '../../../src/admin.ts';
import { defineAgent, type Mesh, type Value } from '../../../src/index.ts';

/** The length of the list `added` always equals `count`. */
export const cartWith = (options: object = {}) =>
  defineAgent({
    name: 'cart',
    state: { count: 0, note: undefined as Value },
    publish: ({ count }) => count,
    ...options,
    actions: {
      add({ state, lists }, note: Value) {
        lists.get('added').push(note);
        state.note = note;
        return ++state.count;
      },
      async addSlowly({ state, lists, flow }, ms: number) {
        await flow.sleep(ms);
        lists.get('added').push('slow');
        return ++state.count;
      },
      async remind({ alarms }, delayMs: number) {
        await alarms.set('remind', { delayMs, method: 'add', input: 'rung' });
      },
    },
    queries: {
      read: async ({ state, lists }) => ({ count: state.count, added: await lists.get<Value>('added').slice() }),
    },
  });

export const cart = cartWith();

export const exported = (mesh: Mesh) => Array.fromAsync(exportData(mesh));

export const cartLine = (key: string, items: readonly Value[]) => ({
  type: 'agent',
  id: `cart/${key}`,
  kind: 'cart',
  state: { count: items.length },
  lists: [{ name: 'added', items }],
});

export async function append(mesh: Mesh, name: string, text: string): Promise<string> {
  await using document = await mesh.documents.open(name, { durable: true });
  const body = document.getText('body');
  body.insert(body.length, text);
  return body.toString();
}
