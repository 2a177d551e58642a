/** An action that ends at once runs before it is stored. Nothing but the number of commits may show that. */
import { describe, expect, it, vi } from 'vitest';
import { FencedStore } from '../../../src/agents/shared/states/fenced-store.ts';
import { allows, defaultLimits } from '../../../src/base/access/grant.ts';
import { LoadControl } from '../../../src/base/load/load-control.ts';
import { seededRng } from '../../../src/base/runtime/clock.ts';
import { checkInput } from '../../../src/control/operation.ts';
import { type ActionContext, defineAgent, type Mesh } from '../../../src/index.ts';
import { operationAt } from '../../../src/integrations/http/routes.ts';
import { type SimulationOptions, simulateMesh } from '../../../src/testing.ts';
import type { HomeWorkflows } from '../../../src/work/workflows/home-workflows.ts';
import { count } from '../round-trips/count.ts';
import { costly, seeds } from '../seeds.ts';

type Twist = (context: ActionContext<{ names: string[] }>, node: Mesh) => unknown;

/** The action notes a name in its state and in a list. It returns its place, or else runs the name's twist. */
async function scene(twists: Record<string, Twist> = {}, options: Partial<SimulationOptions> = {}) {
  const sim = await simulateMesh({ nodes: 2, validators: 1, latency: 1, ...options });
  const [caller, host] = sim.nodes as readonly [Mesh, Mesh];
  const ran: string[] = [];
  const kindOn = (node: Mesh) =>
    defineAgent({
      name: 'book',
      eager: true,
      state: { names: [] as string[] },
      clients: ['sign'],
      actions: {
        sign(context, name: string): unknown {
          ran.push(name);
          context.lists.get('log').push(name);
          const place = context.state.names.push(name);
          return twists[name] === undefined ? place : twists[name](context, node);
        },
        warm: () => undefined,
      },
      queries: { names: ({ state }) => state.names, log: ({ lists }) => lists.get('log').slice() },
    });
  const hostOn = (node: Mesh) => node.agents.host(kindOn(node));
  sim.nodes.slice(1).forEach(hostOn);
  await sim.advance(2_000);
  const book = caller.agents.get(kindOn(caller), 'a');
  await book.sign('first');
  await sim.advance(100);
  ran.length = 0;
  return {
    sim,
    caller,
    host,
    hostOn,
    book,
    ran,
    /** Resolves with the result or the error's message of each call. From the host, they arrive together. */
    signAll: (names: string[], more = {}, from = host.agents.get(kindOn(host), 'a')) =>
      Promise.all(names.map((name) => from.sign(name, more).catch((error: Error) => error.message))),
    /** Checks the state and the list, here and as the next instance reads them. */
    async expectKept(names: string[], log = names) {
      for (const sleepMs of [0, 40_000]) {
        await sim.advance(sleepMs);
        expect((await book.names()).slice(1)).toEqual(names);
        expect((await book.log()).slice(1)).toEqual(log);
      }
    },
    [Symbol.asyncDispose]: () => sim[Symbol.asyncDispose](),
  };
}

const fail = (): never => {
  throw new Error('declined');
};
const keyed = (idempotencyKey: string) => ({ idempotencyKey });
const saying = (text: string) => expect.stringContaining(text);

function callAsClient(mesh: Mesh, input: object): Promise<unknown> {
  const may = allows.bind(undefined, { subject: 'ada', agents: [{ prefix: '' }] });
  const context = { client: { subject: 'ada', limits: defaultLimits, may }, signal: new AbortController().signal };
  const operation = operationAt('agents/call', 'POST', false);
  const asked = checkInput(operation, { agent: 'book/a', method: 'sign', ...input });
  return operation.run(mesh, asked, context as never) as Promise<unknown>;
}

describe('commits', () => {
  it('a call takes one, and a read if its key may be known. A repeat runs no code', async () => {
    await using all = await scene();
    const { book, caller } = all;
    const generated = { message: 'c', key: `auto.${'0'.repeat(32)}` };
    for (const [call, reads, once = {}] of [
      [() => book.sign('a'), {}],
      [() => book.sign('b', keyed('b')), { 'journal.callers': 1 }],
      // A subject's default limits are stated beside its first call, which does not wait for that.
      [() => callAsClient(caller, generated), {}, { 'subjects.limit': 1 }],
      [() => callAsClient(caller, { message: 'd', key: 'd' }), { 'journal.callers': 1 }],
    ] as const) {
      const { commands, queries } = await count(call);
      expect([commands, queries]).toEqual([{ 'states.write': 1, ...once }, reads]);
    }
    expect(await callAsClient(caller, generated)).toEqual({ result: 4 });
    await book.warm();
    expect(await all.signAll(['e', 'e', 'other'], keyed('e'))).toEqual([6, 6, saying('another message')]);
    await all.host.stop();
    all.hostOn(caller);
    await book.sign('f');
    expect(await book.sign('b', keyed('b'))).toBe(3);
    await book.warm();
    expect(await callAsClient(caller, { ...generated, again: true })).toEqual({ result: 4 });
    expect(all.ran).toEqual([...'abcdef']);
  });

  it('calls that wait together share one, each with its own outcome', async () => {
    await using all = await scene({ b: fail, c: ({ lists }) => lists.get('log').truncate(2) });
    const { commands } = await count(async () =>
      expect(await all.signAll([...'abcd'])).toEqual([2, saying('declined'), undefined, 4]),
    );
    expect([commands, all.ran]).toEqual([{ 'states.write': 1 }, [...'abcd']]);
    await all.expectKept([...'acd'], [...'ad']);
  });

  it('the code of a round takes no virtual time', async () => {
    await using all = await scene();
    const names = Array.from({ length: 30 }, (_, n) => `${n}`);
    const { commands } = await count(async () =>
      expect(await all.signAll(names, { timeoutMs: 10 })).toEqual(names.map((_, n) => n + 2)),
    );
    expect(commands).toEqual({ 'states.write': 1 });
  });

  it('rounds without a pause do not stop the virtual time of a single node', async () => {
    await using sim = await simulateMesh({ nodes: 1 });
    const bell = sim.nodes[0].agents
      .host(defineAgent({ name: 'bell', eager: true, actions: { ring: () => 1 } }))
      .get('a');
    await bell.ring();
    await sim.advance(137);
    const began = sim.now;
    for (let n = 0; n < 200 && sim.now === began; n++) await Promise.all(Array.from({ length: 8 }, () => bell.ring()));
    expect(sim.now).toBeGreaterThan(began);
  });

  it('the end of a call brings the next, and many callers get back to sharing', async () => {
    await using all = await scene({ slow: ({ flow }) => flow.sleep(50) });
    const { book } = all;
    for (const name of ['slow', ...'abcde']) await book.sign.start(name);
    const queued = await count(() => all.sim.advance(100));
    expect([queued.commands['states.write'], queued.queries]).toEqual([2, {}]);
    const names = Array.from({ length: 200 }, (_, n) => `${n}`);
    const flood = await count(() => all.signAll(['slow', ...names]));
    expect(flood.commands['journal.start']).toBeLessThan(60);
    expect(await book.names()).toEqual(['first', 'slow', ...'abcde', 'slow', ...names]);
  });

  it('callers who queue for an action with a step get their results without reads', async () => {
    await using all = await scene({ step: ({ flow, state }) => flow.step('place', () => state.names.length) });
    const { queries } = await count(async () => expect(await all.signAll(Array(4).fill('step'))).toEqual([2, 3, 4, 5]));
    expect(queries).toEqual({});
  });

  it('in a backlog, a call is stored when its agent is free, but a slow call holds up none for long', async () => {
    using writes = vi.spyOn(FencedStore.prototype, 'write');
    await using all = await scene({ short: ({ flow }) => flow.sleep(5), slow: ({ flow }) => flow.event('go') });
    const { store } = writes.mock.contexts[0] as FencedStore;
    const load = new LoadControl({ clock: store.clock, rng: seededRng(1), defer: queueMicrotask });
    for (let waiting = 0; waiting < 256; waiting++) load.unstored.onJoined();
    Object.assign(store, { load });
    const open = () => all.caller.workflows.list({ open: true });
    const shorts = all.signAll(Array(20).fill('short'));
    await all.sim.advance(100);
    expect((await open()).length).toBeLessThan(3);
    await shorts;
    void all.signAll(['slow', ...Array(19).fill('short')]);
    await all.sim.advance(150);
    expect(await open()).toHaveLength(20);
  });
});

describe('a call that turns out not to be brief', () => {
  it('goes on in the same invocation, between the calls that came with it', async () => {
    const twists: Record<string, Twist> = {
      step: ({ flow }) => flow.step('one', ({ key, token }) => /~[1-9]\d*\/one\.0$/.test(key) && token === flow.token),
      child: ({ flow }) => flow.child('yes', null),
      lock: async ({ flow }) => (await flow.lock('door')).token > 0,
      race: ({ flow }) => flow.race([flow.event('never'), Promise.resolve(true)]),
      patch: ({ flow }) => flow.patched('new') && flow.step('one', () => true),
      alarm: ({ alarms }) => alarms.set('later', { delayMs: 1e9, method: 'warm' }).then(() => true),
      async mesh({ flow }, node) {
        await node.coordination.counter('uses').add(1);
        return (await node.workflows.get(flow.id).status()).state === 'running';
      },
      largeResult: () => 'x'.repeat(100_000),
      largeList: ({ lists }) => lists.get('files').push('x'.repeat(100_000)) === 1,
    };
    await using all = await scene(twists);
    all.caller.workflows.define('yes', () => true);
    const sent: string[] = [];
    for (const name of Object.keys(twists)) {
      const last = 1 + sent.push('before', name, 'after');
      const result = name === 'largeResult' ? 'x'.repeat(100_000) : true;
      expect(await all.signAll(sent.slice(-3)), name).toEqual([last - 2, result, last]);
    }
    expect(all.ran).toEqual(sent);
    await all.expectKept(sent);
  });

  it.each<[string, Twist, object]>([
    ['its own run', ({ flow }, node) => node.workflows.get(flow.id).status(), { state: 'running' }],
    ['the calls before it', ({ agents, id }) => agents.inspect(id), { state: { names: ['first', 'a'] } }],
  ])('finds %s when it reads from the mesh', async (_, read, found) => {
    await using all = await scene({ read });
    expect(await all.signAll(['a', 'read', 'b'])).toMatchObject([2, found, 4]);
    expect(all.ran).toEqual(['a', 'read', 'b']);
  });

  it('is replayed if its code needs the token at once, but only the first time', async () => {
    await using all = await scene({ a: ({ flow }) => Promise.all([flow.token, flow.step('s', ({ token }) => token)]) });
    const [ofFlow, ofStep] = (await all.book.sign('a')) as number[];
    expect([ofFlow, await all.book.names()]).toEqual([ofStep, ['first', 'a']]);
    for (const name of 'bba') await all.book.sign(name);
    expect(all.ran).toEqual([...'aabba']);
  });

  it('outlasts its caller and its host, with the same date, and can be cancelled', async () => {
    const seen: unknown[] = [];
    const hang: Twist = ({ flow }) => new Promise(() => seen.push([flow.id, flow.now]));
    await using all = await scene({ hang });
    await expect(all.book.sign('hang', { timeoutMs: 100 })).rejects.toMatchObject({ code: 'UNKNOWN_OUTCOME' });
    all.sim.crash(all.host);
    all.hostOn(all.caller);
    await all.sim.advance(15_000);
    const [run] = await all.caller.workflows.list({ open: true });
    expect(seen).toEqual(Array(2).fill([run?.id, run?.startedAt]));
    await all.caller.workflows.get(`${run?.id}`).cancel();
    expect(await all.book.sign('a')).toBe(2);
  });

  it('is stored first, so that crashes count, once it has ended a process', async () => {
    await using all = await scene({ poison: (_, node): unknown => new Promise(() => all.sim.crash(node)) });
    const calling = all.signAll(['poison'], { ...keyed('p'), timeoutMs: 60_000 }, all.book);
    await all.sim.advance(100);
    all.hostOn(await all.sim.restart(all.host));
    await calling;
    expect(all.ran).toEqual(['poison', 'poison']);
    expect((await all.book.sign.attach('p').history()).slice(0, 2)).toMatchObject([
      { what: 'started' },
      { what: 'taken' },
    ]);
  });
});

it('a brief call leaves the same run as one that was started', async () => {
  await using all = await scene({ bad: fail, good: () => 'ok' });
  const { sign } = all.book;
  const shown = async (key: string) => {
    const run = sign.attach(key);
    const outcome = await run.result().catch((error: Error) => error.cause);
    const history = (await run.history()).map((event) => ({ ...event, at: 0 }));
    return [{ ...(await run.status()), id: '', startedAt: 0, endedAt: 0 }, history, `${outcome}`];
  };
  for (const name of ['good', 'bad']) {
    await sign.start(name, keyed(`${name}-started`));
    await all.sim.advance(50);
    expect((await count(() => all.signAll([name], keyed(name)))).commits).toBe(1);
    expect(await shown(name)).toEqual(await shown(`${name}-started`));
  }
});

it('a brief call stays behind a rerun, and behind a call that is parked or stuck', async () => {
  let event = 'go';
  await using all = await scene({ waits: ({ flow }) => flow.event(event) });
  const { book, sim } = all;
  await book.sign('a', keyed('a'));
  await book.sign.attach('a').rerun({ from: 1 });
  expect(await book.sign('b')).toBe(4);
  const run = await book.sign.start('waits');
  await sim.advance(40_000);
  await all.caller.agents.get<typeof book>('book', 'other').sign('other');
  const behindParked = book.sign('c');
  await sim.advance(100);
  event = 'changed';
  await run.signal('go');
  await sim.advance(100);
  await all.caller.agents.get<typeof book>('book', 'other').sign('other');
  const behindStuck = book.sign('d');
  await sim.advance(100);
  expect((await run.status()).state).toBe('stuck');
  await run.cancel();
  expect([await behindParked, await behindStuck]).toEqual([5, 6]);
  expect(all.ran.filter((name) => 'cd'.includes(name))).toEqual(['c', 'd']);
});

describe('refusals', () => {
  const ada = { subject: 'ada' };
  const limit = ({ workflows }: Mesh, limits: object) => {
    const command = { kind: 'subjects.limit', of: 'ada', ...limits };
    return (workflows as typeof workflows & HomeWorkflows).root.worker.store.client.submit(command);
  };

  it('a limit refuses only the call that goes beyond it', async () => {
    await using all = await scene({ b: ({ lists }) => lists.get('log').truncate(1) });
    await limit(all.caller, { storedBytes: 9_000 });
    const long = 'x'.repeat(9_000);
    expect(await all.signAll(['a', 'b', long, 'c'], ada)).toEqual([2, undefined, saying('storedBytes'), 4]);
    // The last call has seen the changes of the refused one, so it runs again.
    expect(all.ran).toEqual(['a', 'b', long, 'c', 'c']);
    await all.expectKept([...'abc'], ['c']);
  });

  it('a subject with too much open work, or with a ban, is refused, and others are not', async () => {
    await using all = await scene();
    const both = () => Promise.all([all.signAll(['a', 'a'], ada), all.signAll(['b'], { subject: 'bob' })]);
    await all.caller.workflows.start('unserved', null, ada);
    await limit(all.caller, { openWork: 1 });
    expect(await both()).toEqual([Array(2).fill(saying('openWork')), [2]]);
    await limit(all.caller, { openWork: 9 });
    await all.caller.access.ban('ada');
    expect(await both()).toEqual([Array(2).fill(saying('banned')), [3]]);
    expect(await all.book.names()).toEqual(['first', 'b', 'b']);
  });

  it('a full storage refuses new calls, and keeps those that it has answered', async () => {
    const node = { coordination: { quotaBytes: 1 << 20 }, logLevel: 'error' } as const;
    await using all = await scene({ big: () => 'x'.repeat(7_000) }, { nodes: [node, node] });
    const results = await all.signAll(Array(160).fill('big'));
    const answered = results.filter((result) => `${result}`.startsWith('xxx'));
    expect(results.slice(answered.length)).toEqual(Array(160 - answered.length).fill(saying('storage')));
    expect(answered.length).toBeLessThan(160);
    expect(await all.book.names()).toHaveLength(1 + answered.length);
  });

  it('a host that is cut off shows nothing of what it has not stored', async () => {
    await using all = await scene();
    const local = all.host.agents.get<typeof all.book>('book', 'a');
    all.sim.partition([all.host]);
    const lost = Promise.allSettled([local.sign('a', { timeoutMs: 500 }), local.sign('b', { timeoutMs: 500 })]);
    await all.sim.advance(10);
    const reading = local.names(undefined, { timeoutMs: 60_000 });
    all.hostOn(all.caller);
    await all.sim.advance(15_000);
    expect(await all.book.sign('c')).toBe(2);
    all.sim.heal();
    expect(await lost).toMatchObject(Array(2).fill({ reason: { code: 'UNKNOWN_OUTCOME' } }));
    expect([all.ran, await reading]).toEqual([[...'abc'], ['first', 'c']]);
  });
});

it.each(seeds(costly(9)))('each answered call counts once and in order, through faults, seed %i', async (seed) => {
  const twists: Record<string, Twist> = {};
  await using all = await scene(twists, { nodes: 3, latency: { minMs: 1, maxMs: 20 }, loss: 0.01, seed });
  const { sim, book } = all;
  const patient = { timeoutMs: 120_000 };
  const answers = new Map<string, unknown>();
  const views: (readonly string[])[] = [];
  let isOver = false;
  const work = async (caller: number): Promise<void> => {
    for (let n = 0, last = 0; !isOver; n++) {
      const name = `${caller}.${n}`;
      const turn = (seed + 7 * caller + n) % 29;
      if (turn === 0) twists[name] = ({ flow, state }) => flow.step('place', () => state.names.length);
      if (turn === 9) twists[name] = fail;
      const options = caller % 2 === 0 ? patient : { ...patient, ...keyed(name) };
      const [place] = await all.signAll([name], options, book);
      if (turn === 1 && caller % 2 === 1) expect(await book.sign(name, options)).toBe(place);
      if (turn === 9) expect(place).toEqual(saying('declined'));
      else {
        expect(place).toBeGreaterThan(last);
        last = place as number;
        answers.set(name, place);
      }
    }
  };
  const disturb = async (): Promise<void> => {
    for (let fault = 0; fault < 3; fault++) {
      views.push(await book.names(undefined, patient));
      await sim.advance(1_000 + 37 * seed);
      const host = sim.nodes.find(({ id }) => id === all.caller.registry.lookup(book.id)?.node) as Mesh;
      const isCrash = (seed + fault) % 2 === 0;
      if (isCrash) sim.crash(host);
      else sim.cut([all.caller], [host]);
      for (const before = answers.size; answers.size < before + 10;) await sim.advance(200);
      if (isCrash) all.hostOn(await sim.restart(host));
      sim.heal();
    }
    isOver = true;
  };
  const { commands } = await count(() => Promise.all([disturb(), ...[0, 1, 2, 3].map(work)]));
  const names = await book.names();
  expect(new Map(names.map((name, at) => [name, at + 1] as const).slice(1))).toEqual(answers);
  expect([names.length, await book.log()]).toEqual([answers.size + 1, names]);
  for (const view of views) expect(view).toEqual(names.slice(0, view.length));
  expect(commands['journal.start']).toBeLessThan(answers.size);
});
