/** Agents are found by criteria, awake or asleep, and through deploys. */
import { expect, it } from 'vitest';
import { type CallOptions, type Criteria, defineAgent, type Mesh } from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';

interface State {
  language: string;
  credits: number;
}
type Metadata = (state: State) => Record<string, unknown>;

const byLanguage: Metadata = ({ language }) => ({ language });
const byCredits: Metadata = ({ credits }) => ({ credits });

/** Node 0 is the validator, and hosts nothing. Each host has a zone of its own. */
async function office(metadata: Metadata | undefined) {
  const [logged, woken]: [string[], string[]] = [[], []];
  const [quiet, log] = [() => {}, (text: string) => void logged.push(text)];
  const logger = { debug: quiet, info: quiet, warn: log, error: log };
  const nodes = [{ logger }, { logger, zone: 'eu' }, { logger, zone: 'us' }] as const;
  const sim = await simulateMesh({ nodes, validators: 1 });
  const [caller, eu, us] = sim.nodes;
  const reviewerOf = (given: Metadata | undefined, capabilities = ['review']) =>
    defineAgent({
      name: 'reviewer',
      capabilities,
      idleMs: 1_000,
      state: { language: 'ts', credits: 100 },
      ...(given && { metadata: given }),
      local: ({ id }) => void woken.push(id),
      actions: { set: ({ state }, fields: Partial<State>) => void Object.assign(state, fields) },
      queries: { ask: ({ id }) => id, language: ({ state }) => state.language },
    });
  const deploy = async (host: Mesh, ...given: Parameters<typeof reviewerOf>) => {
    host.agents.host(reviewerOf(...given), { replace: true });
    await sim.advance(3_000);
  };
  await deploy(eu, metadata);
  const get = (key: string) => caller.agents.get(reviewerOf(undefined), key);
  const keys = async (criteria: Criteria) => {
    const { agents, next, indexing } = await caller.agents.find(criteria, { limit: 1_000 });
    expect([next, indexing]).toEqual([undefined, []]);
    return agents.map(({ id }) => id.replace('reviewer/', ''));
  };
  const sleep = async () => {
    await sim.advance(3_000);
    expect(caller.registry.query({ kind: 'reviewer' })).toEqual([]);
    woken.length = 0;
  };
  return { sim, caller, eu, us, logged, woken, deploy, get, keys, sleep, [Symbol.asyncDispose]: () => sim.stop() };
}

it('finds awake and sleeping agents by the same criteria, in pages, and wakes none', async () => {
  await using scene = await office(byLanguage);
  const { sim, caller, eu, get, keys, sleep, woken, logged } = scene;
  await Promise.all([get('ada').set({ credits: 1 }), get('bob').set({ language: 'py' }), get('typo').ask()]);
  await caller.agents.start('reviewer', { id: 'reviewer/new' });
  await caller.registry.register('reviewer-of-flesh', () => 'fine', { capabilities: ['review'] });
  await sim.advance(300);
  expect(caller.registry.query({ custom: { language: 'py' } }).map(({ id }) => id)).toEqual(['reviewer/bob']);
  expect((await caller.agents.find({ id: 'reviewer/bob' })).agents).toMatchObject([{ node: eu.id }]);
  await sleep();

  expect((await caller.agents.find({ custom: { language: 'py' } })).agents).toEqual([
    { id: 'reviewer/bob', kind: 'reviewer', zone: 'eu', capabilities: ['review'], custom: { language: 'py' } },
  ]);
  expect(await keys({ capabilities: 'review', 'custom.language': 'ts' })).toEqual(['ada', 'new']);
  expect([await keys({ zone: 'eu' }), await keys({ zone: 'us' })]).toEqual([['ada', 'bob', 'new'], []]);
  const first = await caller.agents.find({ capabilities: 'review' }, { limit: 2 });
  const second = await caller.agents.find({ capabilities: 'review' }, { limit: 2, after: first.next });
  expect([first, second]).toMatchObject([
    { agents: [{ id: 'reviewer-of-flesh' }, { id: 'reviewer/ada' }], next: 'reviewer/ada' },
    { agents: [{ id: 'reviewer/bob' }, { id: 'reviewer/new' }], next: undefined },
  ]);
  await eu.stop();
  expect([await keys({ kind: 'reviewer', capabilities: 'review' }), woken]).toEqual([['ada', 'bob', 'new'], []]);
  await caller.agents.delete('reviewer/ada');
  expect([await keys({ custom: { language: 'ts' } }), logged]).toEqual([['new'], []]);
  await expect(caller.agents.find({ language: 'ts' } as never)).rejects.toThrow('custom.language');
  await expect(caller.agents.find({}, { limit: 0 })).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
});

it('indexes stored agents after a deploy and a rollback, without waking them', async () => {
  await using scene = await office(undefined);
  const { sim, caller, eu, us, get, keys, sleep, deploy, woken, logged } = scene;
  const many = Array.from({ length: 120 }, (_, at) => `${1_000 + at}`);
  await Promise.all(many.map((key, credits) => get(key).set({ credits })));
  await sleep();

  const deploying = deploy(us, byCredits, ['review', 'audit']);
  expect(await us.agents.find({ 'custom.credits': 119 })).toMatchObject({ agents: [], indexing: ['reviewer'] });
  await deploying;
  expect(await keys({ capabilities: 'audit', 'custom.credits': { gte: 118 } })).toEqual(['1118', '1119']);
  expect(woken).toEqual([]);
  // The host with the old code still saves agents.
  await Promise.all(many.slice(0, 10).map((key) => get(key).set({ credits: 500 })));
  await sim.advance(100);
  expect(caller.registry.count({ node: eu.id })).toBeGreaterThan(0);
  await sleep();
  expect(await keys({ 'custom.credits': 500 })).toEqual(many.slice(0, 10));

  await us.stop();
  await sim.advance(10_000);
  expect([await keys({ capabilities: 'audit' }), await keys({ 'custom.credits': 500 })]).toEqual([[], []]);
  expect([await keys({ capabilities: 'review' }), woken, logged]).toEqual([many, [], []]);
});

it('fails an action whose metadata cannot be made, and still wakes an agent that has such a state', async () => {
  await using scene = await office(undefined);
  const { eu, get, keys, sleep, deploy, logged } = scene;
  await get('old').set({ language: '' });
  await sleep();
  await deploy(eu, ({ language }) => ({ first: (language[0] as string).toUpperCase(), language }));
  expect(logged).toEqual([expect.stringContaining("has thrown for agent 'reviewer/old'")]);

  await expect(get('ada').set({ language: '' })).rejects.toThrow("metadata of the kind 'reviewer' has thrown");
  await expect(get('ada').set({ language: 'x'.repeat(5_000) })).rejects.toThrow('4096 is the limit');
  expect(await get('ada').language()).toBe('ts');
  await get('old').set({ language: 'py' });
  await sleep();
  expect(await keys({ 'custom.first': ['P', 'T'] })).toEqual(['ada', 'old']);
});

it('wakes one agent for a call by criteria, unless an awake one matches', async () => {
  await using scene = await office(byLanguage);
  const { sim, caller, get, sleep, woken } = scene;
  await Promise.all([
    get('ada').set({ credits: 1 }),
    get('bob').set({ language: 'py' }),
    get('cy').set({ credits: 1 }),
  ]);
  await sleep();
  const ask = (criteria: Criteria, options?: CallOptions) => caller.call(criteria, null, { method: 'ask', ...options });
  await expect(ask({ custom: { language: 'go' } })).rejects.toMatchObject({ code: 'NO_MATCH' });
  await expect(ask({ kind: 'reviewer' }, { resolve: { scope: 'zone' } })).rejects.toMatchObject({ code: 'NO_MATCH' });
  expect(await ask({ custom: { language: 'ts' } }, { resolve: { exclude: ['reviewer/ada'] } })).toBe('reviewer/cy');
  expect([await ask({ capabilities: 'review' }), woken]).toEqual(['reviewer/cy', ['reviewer/cy']]);
  await sleep();

  // The host cannot reach the validator.
  sim.partition([caller]);
  const withoutQuorum = (criteria: Criteria) => scene.eu.call(criteria, null, { method: 'ask', timeoutMs: 2_000 });
  await expect(withoutQuorum({ capabilities: 'law' })).rejects.toThrow('No callable agent matches');
  await expect(withoutQuorum({ capabilities: 'review' })).rejects.toThrow('the sleeping ones could not be searched');
});

it('fills a team with sleeping agents and new ones, and replaces only one that is deleted', async () => {
  await using scene = await office(byLanguage);
  const { caller, get, sleep, woken, logged } = scene;
  await Promise.all(['ada', 'bob', 'cy'].map((key) => get(key).set({ language: 'py' })));
  await sleep();
  const find = { custom: { language: 'py' } };
  const roles = { chair: { find }, judge: { find }, clerk: { kind: 'reviewer', count: 2 } };
  await using team = await caller.agents.team('panel', { roles });
  const clerk = ['reviewer/panel/clerk-1', 'reviewer/panel/clerk-2'];
  const members = { chair: ['reviewer/ada'], judge: ['reviewer/bob'], clerk };
  expect([await team.members(), woken.toSorted()]).toEqual([members, clerk]);
  await sleep();
  const answers = await Array.fromAsync(await team.askAll(null), (answer) => answer.ok && answer.value);
  expect(answers.sort()).toEqual(Object.values(members).flat());
  await sleep();
  await caller.agents.delete('reviewer/ada');
  expect([await team.members(), logged]).toEqual([{ ...members, chair: ['reviewer/cy'] }, []]);
});

it('keeps the members of a supervised kind as children, and not those of a durable one', async () => {
  await using scene = await office(undefined);
  scene.eu.agents.define('plain', () => ({ ask: () => 1 }));
  scene.eu.agents.host(defineAgent({ name: 'steady', actions: { ask: () => 1 } }));
  await scene.sim.advance(1_000);
  await using team = await scene.caller.agents.team('t', { roles: { a: { kind: 'plain' }, b: { kind: 'steady' } } });
  expect(await team.members()).toEqual({ a: ['t/a-1'], b: ['steady/t/b-1'] });
});

it('gives a replay the agents that flow.find has found, and never cuts them unasked', async () => {
  await using scene = await office(byLanguage);
  const { sim, caller, get, sleep } = scene;
  await Promise.all(['ada', 'bob'].map((key) => get(key).set({ credits: 1 })));
  await sleep();
  const workflow = caller.workflows.define('pick', async (flow, criteria: Criteria) => {
    const found = [
      await flow.find(criteria, { first: 1 }),
      await flow.find(criteria).catch(({ code }) => [{ id: code }]),
    ];
    await flow.sleep(600_000);
    return found.map((agents) => agents.map(({ id }) => id));
  });
  const run = await workflow.start({ custom: { language: 'ts' } });
  await sim.advance(1_000);
  await get('ada').set({ language: 'py' });
  expect(await run.result()).toEqual([['reviewer/ada'], ['reviewer/ada', 'reviewer/bob']]);

  for (let at = 0; at <= 1_000; at++) await caller.registry.register(`many-${at}`, () => 1, { kind: 'many' });
  expect(await (await workflow.start({ kind: 'many' })).result()).toEqual([['many-0'], ['LIMIT_EXCEEDED']]);
});
