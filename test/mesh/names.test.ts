/** Nodes have names that people read, also in errors. Two nodes with one name are told apart. */
import { expect, it } from 'vitest';
import { ensureNodeKey } from '../../src/node/files/node-key.ts';
import type { Mesh } from '../../src/node/mesh.ts';
import { beside, directory, failure, meet } from './mesh-nodes.ts';
import { pollUntil } from './poll.ts';

/** Two validators, both of which are needed. */
async function adaAndBob(): Promise<[Mesh, Mesh]> {
  const directories = await Promise.all([directory(), directory()]);
  const validators = await Promise.all(directories.map((path) => ensureNodeKey(path)));
  const nodes: Mesh[] = [];
  for (const [index, name] of ['ada', 'bob'].entries()) {
    const dataDir = directories[index] as string;
    nodes.push(await beside(nodes, { name, dataDir, coordination: { validators, f: 0 } }));
  }
  await meet(...nodes);
  return nodes as [Mesh, Mesh];
}

it('errors name the nodes that are meant', async () => {
  const [ada, bob] = await adaAndBob();
  await bob.registry.register('worker', () => 1, { capabilities: ['work'] });
  await pollUntil(() => ada.registry.lookup('worker') !== undefined);
  const taken = await failure(
    ada.registry.register('worker', () => 2, { capabilities: ['work'] }),
    'ALREADY_REGISTERED',
  );
  expect(taken.message).toContain('on node bob.');

  await using _held = await bob.coordination.lock('deploy');
  const busy = await failure(ada.coordination.lock('deploy', { wait: false }), 'TIMED_OUT');
  expect(busy.message).toContain('is held by bob (');
  expect(busy.data).toMatchObject({ holder: bob.id });

  const impostor = await beside([ada], { name: 'bob' });
  await pollUntil(() => ada.membership.get(impostor.id) !== undefined);
  const told = await failure(ada.coordination.lock('deploy', { wait: false }), 'TIMED_OUT');
  expect(told.message).toContain(`is held by bob…${bob.id.slice(-8)} (`);
  expect(ada.membership.nameOf(impostor.id)).toBe(`bob…${impostor.id.slice(-8)}`);
});

it('too few validators: those that did not answer are named', async () => {
  const [ada, bob] = await adaAndBob();
  await ada.coordination.counter('hits').add(1);
  await bob.stop();
  const alone = await failure(ada.coordination.counter('hits').get({ timeoutMs: 2_000 }), 'NO_QUORUM');
  expect(alone.message).toContain('Nothing was heard from bob: check that');
});
