import { expect, it, onTestFinished, vi } from 'vitest';
import { verbs } from '../../src/features/verbs.ts';
import { createMesh, defineAgent, type MeshFlow } from '../../src/index.ts';
import { Execution } from '../../src/work/workflows/run/execution.ts';

it('no verb hides another, in a flow or on the wire', () => {
  const { ofFlows, ofActions } = verbs;
  const types = [...ofFlows, ...ofActions].flatMap(({ served }) => served.map(({ type }) => type));
  for (const names of [ofFlows.map(({ name }) => name), ofActions.map(({ name }) => name), types])
    expect([...new Set(names)]).toEqual(names);
});

const peer = defineAgent({
  name: 'peer',
  vote: () => true,
  bid: () => 1,
  answers: { price: () => 1 },
  actions: { award: () => true },
});
const team = ['peer/a'];

/** The microtasks from a verb's last outcome to its caller in 0.4.0. They order the calls of concurrent code. */
const released: Record<string, [ticks: number, use: (flow: MeshFlow) => Promise<unknown>]> = {
  step: [2, ({ step }) => step('work', () => 1)],
  sleep: [2, ({ sleep }) => sleep(0)],
  event: [2, ({ event }) => event('go')],
  approve: [2, ({ approve }) => approve('plan', 1, { granted: true })],
  child: [2, ({ child }) => child('child')],
  map: [5, ({ map, sleep }) => map([0], (ms) => sleep(ms))],
  all: [6, ({ all, sleep }) => all([() => sleep(0)])],
  race: [7, ({ race, sleep }) => race([sleep(0)])],
  find: [3, ({ find }) => find({ kind: 'peer' })],
  lock: [3, ({ lock }) => lock('gpu')],
  semaphore: [3, ({ semaphore }) => semaphore('pool', { permits: 2 })],
  arrive: [2, ({ arrive }) => arrive('epoch', { participants: 1 })],
  propose: [4, ({ propose }) => propose('plan', { participants: team, proposal: 1 })],
  auction: [
    4,
    ({ auction }) => auction('lot', { bidders: team, resource: 1, mechanism: 'sealedBidSecondPrice', bidMs: 60_000 }),
  ],
  call: [1, ({ call }) => call(peer, 'a').award()],
  send: [1, ({ send }) => send(peer, 'a').award()],
  ask: [2, ({ ask }) => ask('price', { participants: team })],
};

it('the verbs of a spread flow settle as soon as they did for the stored runs', async () => {
  let counter = { ticks: 0 };
  const count = (own: typeof counter): void => queueMicrotask(() => ++own.ticks < 20 && count(own));
  const { register } = Execution.prototype;
  const spy = vi.spyOn(Execution.prototype, 'register').mockImplementation(function (
    this: Execution,
    name,
    call,
    vacant,
  ) {
    const resolve: typeof call.resolve = (...outcome) => {
      counter = { ticks: 0 };
      count(counter);
      call.resolve(...outcome);
    };
    register.call(this, name, this.id === 'timed' ? { ...call, resolve } : call, vacant);
  });
  onTestFinished(() => spy.mockRestore());
  await using mesh = await createMesh({ logLevel: 'silent' });
  mesh.agents.host(peer);
  mesh.workflows.define('child', () => 1);
  const timed = mesh.workflows.define('timed', async (flow) => {
    const found: [string, number][] = [];
    for (const [name, [, use]] of Object.entries(released)) {
      await use({ ...flow });
      found.push([name, counter.ticks]);
    }
    return found;
  });
  const run = await timed.start(undefined, { id: 'timed' });
  await run.signal('go');
  expect(await run.result()).toEqual(Object.entries(released).map(([name, [ticks]]) => [name, ticks]));
});
