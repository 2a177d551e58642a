/** The validator of a machine runs as a second node once its process has gone. */
import { expect, it, vi } from 'vitest';
import { defineAgent } from '../../src/index.ts';
import { directory, node } from './mesh-nodes.ts';
import { pollUntil } from './poll.ts';

it("the application's health reports the failing work that only its second node sees", async () => {
  vi.stubEnv('QUORATE_STATE_DIR', await directory());
  const [first, app] = [await node(), await node()];
  const timer = defineAgent({
    name: 'timer',
    actions: {
      arm: ({ alarms }) => alarms.set('ring', { delayMs: 1 }),
      ring: () => Promise.reject(new Error('The bell is broken.')),
    },
  });
  const ada = app.agents.host(timer).get('ada');
  await first.stop();
  await ada.arm(undefined, { timeoutMs: 60_000 });
  await pollUntil(() => app.health().findings.some(({ check }) => check === 'alarms'));
  expect(app.coordination.status().validators).not.toContain(app.id);
});
