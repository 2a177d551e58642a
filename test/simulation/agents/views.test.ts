/** What watchers see of agents. */
import { expect, expectTypeOf, it } from 'vitest';
import { defineAgent } from '../../../src/index.ts';
import { accounts } from './accounts.ts';

const publish = ({ paid }: { paid: string[] }) => paid.join();
const first = (views: AsyncIterable<unknown>) => views[Symbol.asyncIterator]().next();
function collect(views: AsyncIterable<unknown>): unknown[] {
  const seen: unknown[] = [];
  void Array.fromAsync(views, (view) => seen.push(view));
  return seen;
}

it('shows committed views through a crash, sleep, new code and deletion', async () => {
  await using scene = await accounts({ publish });
  const { sim, caller, ada, host, hosts } = scene;
  const seen = collect(caller.agents.watch('account/ada'));
  await sim.advance(500);
  expect([seen, host(), await caller.agents.inspect(ada.id)]).toEqual([[''], undefined, undefined]);
  await ada.pay({ name: 'a' });
  expect((await first(caller.agents.watch(ada.id))).value).toBe('a');
  await expect(ada.pay({ name: 'x', ms: 3_000, fails: true })).rejects.toThrow('declined');
  const paying = ada.pay({ name: 'b', ms: 3_000 });
  await sim.advance(1_000);
  const other = host() === hosts[0] ? hosts[1] : hosts[0];
  sim.crash(host());
  await paying;
  await sim.advance(10_000);
  const counting = defineAgent({
    name: 'account',
    state: { paid: [] as string[] },
    actions: { other() {} },
    publish: (state) => state.paid.length,
  });
  const kind = other.agents.host(counting, { idleMs: 2_000, replace: true });
  expectTypeOf(kind.watch('ada')).toEqualTypeOf<AsyncIterable<number>>();
  await sim.advance(1_000);
  expect(host()).toBeUndefined();
  await caller.agents.delete(ada.id);
  await sim.advance(500);
  expect(seen).toEqual(['', 'a', 'a,b', 2, 0]);
});

it('waits for a host, and ends with its signal', async () => {
  await using scene = await accounts({ publish });
  const { sim, caller, ada, hosts, define } = scene;
  await ada.pay({ name: 'a' });
  await Promise.all(hosts.map((host) => host.stop()));
  const leaving = new AbortController();
  const seen = Array.fromAsync(caller.agents.watch(ada.id, { signal: leaving.signal }));
  await sim.advance(15_000);
  define(await sim.restart(hosts[0]));
  await sim.advance(5_000);
  leaving.abort();
  expect(await seen).toEqual(['a']);
});

it('makes one view for one change, however many agents are watched', async () => {
  let made = 0;
  await using scene = await accounts({ publish: (state) => ++made && publish(state) });
  const { sim, caller, get, logged } = scene;
  const count = 1_000;
  const seen = Array.from({ length: count }, (_, key) => collect(caller.agents.watch(`account/${key}`)));
  await sim.advance(5_000);
  await get('900').pay({ name: 'a' });
  await sim.advance(200);
  expect([seen[900], seen.flat().length, made, logged]).toEqual([['', 'a'], count + 1, count + 1, []]);
});

it('says why an agent cannot be watched', async () => {
  await using scene = await accounts();
  const { agents } = scene.caller;
  await expect(first(agents.watch('account/ada'))).rejects.toThrow('option publish');
  await expect(first(agents.watch('acount/ada'))).rejects.toMatchObject({ code: 'NOT_FOUND' });
  const broken = agents.host(defineAgent({ name: 'broken', actions: { other() {} }, publish: () => JSON.parse('') }));
  await expect(first(broken.watch('a'))).rejects.toMatchObject({
    code: 'HANDLER_FAILED',
    cause: { name: 'SyntaxError' },
  });
});
