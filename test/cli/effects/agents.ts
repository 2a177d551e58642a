/** The commands for agents, and for what guards and tunes their calls. */
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { expect } from 'vitest';
import { exitCodes } from '../../../src/cli/exit-codes.ts';
import { type Checks, cart, dayMs, order } from './scene.ts';

export const ofAgents: Checks = {
  async call({ sim, n1, n2, n3, says, countOf }) {
    const all = 'call --where kind=order --all --method add';
    await says(all, /^Skipped 3 sleeping agents.*Sleeping agents are not called/s, exitCodes.noMatch);
    await says('call order/a --method add', /^2\n$/);
    await says(all, /^order\/a: 3\nSkipped 2 sleeping agents/);
    await says(`${all} --json`, /"value":4}\n{"skipped":{"asleep":2,"awake":0}}\n$/);
    expect([await countOf('order/a'), await countOf('order/b')]).toEqual([4, 1]);
    await says('call --where id=order/a --all --method add', /^order\/a: 5\n$/);
    await says('call --help', /skip\s+sleeping/);

    await n2.agents.host(cart).get('a').add();
    await says('call --where kind=cart --all --method add', 'Skipped 1 awake agent', exitCodes.noMatch);
    expect(await countOf('cart/a')).toBe(1);

    await n1.registry.register('plain', () => 'here');
    for (const lost of [n2, n3]) sim.crash(lost);
    await says('call --where id!=order/a --all', /^plain: here\nFurther sleeping agents may have been skipped/);
  },

  async 'agents start, agents move, agents stop, agents delete'({ n2, n3, says, hostOf, countOf }) {
    await says('agents move order/a', 'it is not awake', exitCodes.noMatch);
    await says('agents stop order/a', 'it is asleep', exitCodes.noMatch);
    for (const mesh of [n2, n3]) mesh.agents.host(cart);
    for (const kind of [order, cart]) {
      const id = `${kind.name}/new`;
      const started = await says(`agents start ${kind.name} --id ${id}`, 'runs on');
      expect(started).toBe(`${id} runs on ${n3.membership.nameOf((await hostOf(id)) ?? expect.unreachable())}`);
      for (const to of [n2, n3]) {
        await says(`agents move ${id} --to ${to.id}`, `${id} runs on ${to.status().name}`);
        expect(await hostOf(id)).toBe(to.id);
      }
      await says(`agents stop ${id}`, 'Its next message or alarm wakes it');
      expect(await hostOf(id)).toBeUndefined();
      expect(await n3.agents.get(kind, 'new').add()).toBe(1);
    }
    await says('agents delete order/a', 'deleted');
    expect(await countOf('order/a')).toBeUndefined();
  },

  async 'drain, rebalance'({ sim, n1, n2, n3, says, hostOf }) {
    await n1.agents.start('order', { id: 'order/a' });
    await n1.agents.move('order/a', { to: n1.id });
    await says('rebalance --apply', 'Agents that can sleep');
    n1.agents.define('guard', () => () => null, { count: 6 });
    await sim.advance(10_000);
    n2.agents.define('guard', () => () => null, { count: 6 });
    await sim.advance(300_000);
    await says('rebalance --apply', '1 agent moved');
    expect(n3.registry.count({ kind: 'guard', node: n2.id })).toBe(1);
    await says('drain', /^(guard-\d runs on n2\n){5}order\/a has left this node/);
    expect(await n1.agents.get(order, 'a').add()).toBe(2);
    expect([n2.id, n3.id]).toContain(await hostOf('order/a'));
    await says('agents stop guard-1', 'guard-1 has ended');
    await sim.advance(60_000);
    expect(n3.registry.lookup('guard-1')).toBeUndefined();
  },

  async 'agents resume'({ n1, says, hostOf }) {
    await says('agents resume', /^Agents wait for no node.\n$/);
    expect(await hostOf('order/a')).toBeUndefined();
    n1.agents.define('huge', () => () => null, { requires: { gpus: 1 }, count: 1 });
    await says('agents resume', /^Waiting until now: huge-1\. Any whose state is out of reach goes on without it/);
  },

  async 'breakers trip, breakers reset'({ nodes, says }) {
    const terms = { id: 'fuse', agent: 'order/a', recoveryTimeMs: dayMs };
    const breakers = nodes.map((mesh) => mesh.infrastructure.circuitBreaker(terms));
    const states = () => breakers.map((breaker) => breaker.state()).join();
    for (const resetAt of ['n1', 'n3']) {
      await says('breakers trip fuse', /only n1 is sure to refuse calls of order\/a.* 1 more node/);
      expect(states()).toBe('open,closed,closed');
      await says('breakers trip fuse --node n2', 'all nodes in its scope refuse');
      expect(states()).toBe('open,open,open');
      await says(`breakers reset fuse --node ${resetAt}`, /closed.*\n$/);
      expect(states()).toBe('closed,closed,closed');
    }
    await says('breakers trip --help', 'open a breaker on this node');
  },

  async 'limits resume'({ nodes, says }) {
    const limits = nodes.map((mesh) => mesh.infrastructure.rateLimiter({ id: 'api', requestsPerSecond: 9 }));
    limits[2]?.pause(dayMs);
    await says('limits list', 'paused');
    expect(await says('limits resume api', 'api')).not.toContain('paused');
    expect(limits.map((limit) => limit.status().pausedMs)).toEqual([0, 0, 0]);
  },

  async 'variables set, variables withdraw, variables coordinate'({ nodes, n3, sim, says }) {
    const heat = n3.variables.float('heat', { min: 0, max: 9, default: 1 });
    await says('variables set heat 2', 'this node contributes 2');
    expect(heat.value).toBe(2);
    await says('variables withdraw heat', 'withdrawn');
    expect(heat.value).toBe(1);
    await says('variables coordinate heat 3', 'agreed: heat is 3');
    expect(heat.value).toBe(3);
    for (const [index, { variables }] of nodes.entries())
      variables.float('pace', { min: 0, max: 9, default: index, version: 1 + index });
    await sim.advance(2_000);
    await says('variables explain pace --node n2', /^pace is 1\n.*shown is version 2; there is also (1, 3|3, 1)/s);
    await says('variables explain pace --node n3', /^pace is 2\n.*shown is version 3; there is also (1, 2|2, 1)/s);
  },

  async 'variables add, variables retire, variables forget'({ n3, says }) {
    const terms = { choices: ['plain'], default: 'plain', learn: true, extensible: true } as const;
    const prompt = n3.variables.choice('prompt', terms);
    const file = fileURLToPath(new URL('../../../LICENSE', import.meta.url));
    await says(`variables add prompt 2 --content ${file} --from-file --cap 10%`, 'choices: plain, 2\n2 is capped');
    expect(await prompt.content('2')).toBe(readFileSync(file, 'utf8'));
    await says('variables add prompt kind --content Smile.', 'choices: plain, 2, kind');
    await says('variables content prompt kind', /^Smile\.\n$/);
    await says('variables retire prompt 2', 'choices: plain, kind\nno brakes');
    await says('variables explain prompt', 'Retired: 2');
    prompt[Symbol.dispose]();
    await says('variables list', /^prompt .* no live node$/m);
    await says('variables forget prompt', 'forgotten');
    expect(() => n3.variables.observe('prompt')).toThrow('No live node');
  },

  async 'variables floor'({ n3, says }) {
    const mood = n3.variables.choice('mood', { choices: ['calm', 'loud', '7'], default: 'calm', learn: true });
    await says('variables floor mood loud 10%', 'loud gets at least 10 %');
    for (let round = 0; round < 60; round++)
      for (const value of ['calm', 'loud'] as const) mood.report(Number(value === 'loud'), { value });
    await says(
      'variables verdict mood --among calm,loud --margin 0.1',
      /^'loud' is better than 'calm', by at least 0\.\d+\.\n/,
    );
    await says(
      'variables explain mood',
      /^It is not known yet whether 'loud' and '7' differ; 'calm' is worse\. 'loud' leads, but there are too few trials of '7' .*\nmood is/,
    );
  },

  async 'variables disable, variables cap, variables pin, variables release'({ n3, says }) {
    const tone = n3.variables.choice('tone', { choices: ['dry', '5'], default: 'dry', learn: true });
    await says('variables disable tone dry', 'dry is disabled');
    await says('variables coordinate tone dry', "use 'quorate variables disable'");
    expect(tone.value).toBe('5');
    await says('variables cap tone warm 7% --upcoming', 'warm is capped at 7 %');
    await says('variables pin tone dry', 'dry is pinned');
    expect(tone.value).toBe('dry');
    await says('variables release tone dry', /^warm is capped at 7 %\n$/);
    expect(tone.explain().brakes).toEqual([{ kind: 'capped', value: 'warm', share: 0.07 }]);
  },

  async 'variables trial, variables rate, variables report'({ n3, says }) {
    const model = n3.variables.choice('model', { choices: ['small', 'large'], default: 'small', learn: true });
    const [ticket] = (await says('variables trial model', /small|large/)).split(' ');
    await says(`variables rate model ${ticket} 1`, /^counted/);
    await says('variables report model large 1', /small|large/);
    expect(model.explain().learnt?.trials).toBe(2);
  },
};
