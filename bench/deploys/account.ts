/** The code that `quorate check` loads. With `--expose-gc`, it prints the most heap that its process has retained. */
import { defineAgent } from '../../src/index.ts';

export const account = defineAgent({
  name: 'account',
  idleMs: 200,
  state: { credits: 0 },
  actions: {
    async refund({ flow, state }, amount: number) {
      for (const name of ['find', 'screen', 'reserve']) await flow.step(name, () => ({ name, text: 'x'.repeat(200) }));
      await flow.approve('manager', { amount, credits: state.credits });
      state.credits += amount;
    },
  },
});

if (process.env['QUORATE_BENCH_HEAP'] !== undefined) {
  let most = 0;
  setInterval(() => {
    globalThis.gc?.();
    most = Math.max(most, process.memoryUsage().heapUsed);
  }, 250).unref();
  process.on('exit', () => console.log(most));
}
