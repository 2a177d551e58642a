/** In a large mesh, nodes close the connections that they do not need. A silent call still needs its connection. */
import { expect, test } from 'vitest';
import type { Mesh } from '../../../src/node/mesh.ts';
import { simulateMesh } from '../../../src/testing.ts';

const workMs = 90_000;
const areConnected = (one: Mesh, other: Mesh): boolean => one.status().peers.some(({ id }) => id === other.id);

test('a call and a stream that are silent for over a minute keep their connections, until they end', async () => {
  await using mesh = await simulateMesh({ nodes: 16, seed: 1 });
  await mesh.advance(30_000);
  const strangers = mesh.nodes.flatMap((one, index) =>
    mesh.nodes.slice(index + 1).flatMap((other) => (areConnected(one, other) ? [] : [[one, other] as const])),
  );
  const [[caller, callee], [reader, writer]] = strangers as [readonly [Mesh, Mesh], readonly [Mesh, Mesh]];
  await callee.registry.register('thinker', () => mesh.advance(workMs).then(() => 'answer'));
  await writer.registry.register('writer', async function* () {
    await mesh.advance(workMs);
    yield 'item';
  });
  await mesh.advance(1_000);

  const options = { timeoutMs: 2 * workMs };
  const results = [caller.call('thinker', {}, options), Array.fromAsync(reader.stream('writer', {}, options))];
  expect(await Promise.all(results)).toEqual(['answer', ['item']]);

  await mesh.advance(110_000);
  expect([areConnected(caller, callee), areConnected(reader, writer)]).toEqual([false, false]);
});
