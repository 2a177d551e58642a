/** A listener may cause the next event. The other listeners must still hear the events in their order. */
import { expect, it } from 'vitest';
import { createMesh } from '../../src/index.ts';

it('reports the changes of a breaker in order when a listener resets it', async () => {
  await using mesh = await createMesh();
  const breaker = mesh.infrastructure.circuitBreaker({ agent: 'a' });
  const heard: string[] = [];
  breaker.onChange(({ state }) => state === 'open' && breaker.reset());
  breaker.onChange(({ state }) => heard.push(state));
  breaker.trip();
  expect(heard).toEqual(['open', 'closed']);
});
