/** Three versions of an application, for `quorate check`. */
import { defineAgent, type Mesh } from '../../../src/index.ts';

export const effects: string[] = [];

export const accountOf = (screens: 'never' | 'patched' | 'always') =>
  defineAgent({
    name: 'account',
    idleMs: 20,
    state: { credits: 0 },
    actions: {
      async refund({ flow, state, lists, subject }, note: string) {
        if (screens === 'always' || (screens === 'patched' && flow.patched('screen')))
          await flow.step('screen', () => void effects.push('screen'));
        const { length } = await flow.step('receipt', () => note.repeat(50_000));
        const earlier = await lists.get('notes').slice();
        await flow.approve('manager', { credits: state.credits, earlier, length, subject });
      },
      topUp({ state, lists }, amount: number) {
        state.credits += amount;
        lists.get('notes').push(amount);
      },
    },
  });

export const orderOf = (name: string) => (mesh: Mesh) =>
  mesh.workflows.define('order', async (flow) => {
    await flow.step(name, () => void effects.push(name));
    await flow.event('paid');
  });
