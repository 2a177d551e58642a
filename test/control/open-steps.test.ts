import { expect, it } from 'vitest';
import type { Principal } from '../../src/base/access/access.ts';
import { type RunScope, runScope } from '../../src/base/run-scope.ts';
import { openStep, withinStep } from '../../src/control/serving/open-steps.ts';
import type { Mesh } from '../../src/index.ts';

const ada = { subject: 'ada' } as Principal;

/** Resolves with the place in which a request has run, or with 'waits' if it has not by the next turn of the loop. */
function request(run: string, { client = ada, homes = ['', 'north'] } = {}): Promise<unknown> {
  const mesh = { access: {}, homes: { list: () => homes } } as unknown as Mesh;
  const patience = new AbortController();
  setImmediate(() => patience.abort('waits'));
  const context = { client, signal: patience.signal };
  return withinStep(mesh, { inStep: `${run} key` }, context, async () => runScope.getStore()).catch((why) => why);
}

function begin(run: string, isLost = false) {
  const place = {} as RunScope;
  return { place, end: runScope.run(place, () => openStep({ client: ada, isLost }, run, 'key'))[Symbol.dispose] };
}

it('runs a request in its own client’s step, even if it comes first, and alone after the end', async () => {
  const early = request('a');
  const { place, end } = begin('a');
  expect(await early).toBe(place);
  expect(await request('a')).toBe(place);
  expect(await request('a', { client: { subject: 'bob' } as Principal })).toBe('waits');
  end();
  expect(await request('a')).toBeUndefined();
});

it('waits for the step of a lost session, but never in a mesh without homes', async () => {
  begin('b', true).end();
  expect(await request('b')).toBe('waits');
  expect(await request('b', { homes: [''] })).toBeUndefined();
});
