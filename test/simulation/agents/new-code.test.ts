/** Agents under a reload of their module, and under a deploy. */
import { describe, expect, it } from 'vitest';
import { createMesh, defineAgent } from '../../../src/index.ts';
import { chats, sorts } from './chats.ts';

describe.each(sorts)('%s agent', (_, options) => {
  it.each(sorts)('finishes its call, and goes on with new code as %s one', async (_, next) => {
    await using scene = await chats(options);
    const { sim, ada, define, kinds } = scene;
    await ada.say('a');
    const running = ada.think(8_000);
    await sim.advance(500);
    define('skipped', { ...next, replace: true });
    define('new', { ...next, replace: true });
    // A durable agent stores the calls that come during its hand-over, and a supervised one cannot run those.
    if (options.idleMs !== undefined && next.idleMs === undefined) await running;
    expect(await Promise.all([running, ada.say('b')])).toEqual(['old: a,thought', 'new: a,thought,b']);
    await Promise.all(kinds.map((kind) => kind[Symbol.asyncDispose]()));
    expect(await ada.say('c')).toBe('new: a,thought,b,c');
  });

  it('gets new code when its kind is disposed of beside another one, and defined again', async () => {
    await using mesh = await createMesh();
    mesh.agents.define('other', () => () => {});
    const define = (version: string) =>
      options.idleMs === undefined
        ? mesh.agents.define('chat', () => ({ version: () => version }), options)
        : mesh.agents.host(defineAgent({ name: 'chat', queries: { version: () => version } }), options);
    const old = define('old');
    expect(await old.get('ada').version()).toBe('old');
    const leaving = old[Symbol.asyncDispose]();
    expect(['chat', 'other'].map((kind) => mesh.agents.plan(kind)[0]?.node)).toEqual([undefined, mesh.id]);
    await leaving;
    expect(await define('new').get('ada').version()).toBe('new');
  });

  it('finishes a long answer before its node stops', async () => {
    await using scene = await chats(options);
    const { sim, ada, host } = scene;
    const answer = ada.think(35_000);
    await sim.advance(1_000);
    const all = await Promise.all([answer, host().stop(), ada.say('next')]);
    expect(all).toEqual(['old: thought', undefined, 'old: thought,next']);
  });

  it.each([
    ['its caller has given up', {}, 2_000, 12_000],
    ['stopTimeoutMs says so', { stopTimeoutMs: 1_000 }, 600_000, 4_000],
    ['it takes too long', {}, 600_000, 47_000],
  ])('leaves a call behind if %s', async (_, more, timeoutMs, withinMs) => {
    await using scene = await chats({ ...options, ...more });
    const { sim, ada, host } = scene;
    const answer = ada.wait(100_000, { timeoutMs }).catch(({ code }) => code);
    await sim.advance(1_000);
    const [former, since] = [host(), sim.now];
    await former.drain();
    expect(sim.now - since).toBeLessThan(withinMs);
    await former.stop();
    expect(await answer).toBe('UNKNOWN_OUTCOME');
  });
});
