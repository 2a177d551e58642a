/** Commands about agents that the mesh keeps running, against two nodes in this process. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { type ControlServer, serveControl } from '../../src/admin.ts';
import { exitCodes } from '../../src/cli/exit-codes.ts';
import { concernsOfWork } from '../../src/control/overview/concerns.ts';
import { agentsOf } from '../../src/control/overview/local-state.ts';
import type { AgentContext, Mesh } from '../../src/index.ts';
import { simulateMesh } from '../../src/testing.ts';
import { beside, meet, node } from '../mesh/mesh-nodes.ts';
import { pollUntil } from '../mesh/poll.ts';
import { run, runUntil } from './ran.ts';
import { type RuntimeFolder, runtimeFolder } from './runtime-folder.ts';

let one: Mesh;
let two: Mesh;
let server: ControlServer;
let runtime: RuntimeFolder;

const json = async (...args: string[]) => JSON.parse((await run(...args, '--json')).out);

beforeEach(async () => {
  runtime = runtimeFolder('quorate-agents-');
  one = await node({ name: 'one' });
  two = await beside([one], { name: 'two' });
  await meet(one, two);
  const greeter =
    ({ input }: AgentContext): (() => unknown) =>
    () =>
      input ?? 'hello';
  for (const mesh of [one, two]) mesh.agents.define('greeter', greeter);
  await pollUntil(() => one.agents.plan('greeter')[0]?.fitting === 2);
  server = await serveControl(one);
});
afterEach(async () => {
  await server.stop();
  runtime.remove();
});

describe('quorate agents', () => {
  it('starts, moves and stops an agent that the mesh keeps running', async () => {
    const { code, out } = await run('agents', 'start', 'greeter', '{"say":"hi"}', '--id', 'ada');
    expect({ code, out }).toEqual({ code: exitCodes.ok, out: expect.stringMatching(/^ada runs on (one|two)\n$/) });
    expect(await json('call', 'ada')).toEqual({ say: 'hi' });

    const other = out.includes('one') ? 'two' : 'one';
    expect((await run('agents', 'move', 'ada', '--to', other)).out).toBe(`ada runs on ${other}\n`);
    const { node: host } = await json('agents', 'move', 'ada');
    expect(host).toBe(other === 'one' ? two.id : one.id);

    expect((await run('agents', 'stop', 'ada')).out).toBe('ada has ended.\n');
    for (const action of ['stop', 'move']) {
      expect(await run('agents', action, 'ada')).toMatchObject({ code: exitCodes.noMatch, out: '' });
    }
  });

  it('lists those that do not run too, and says why', async () => {
    one.agents.define('huge', () => () => null, { requires: { gpus: 1 }, count: 1 });
    const broken = (): never => {
      throw new Error('no licence');
    };
    one.agents.define('broken', broken, { maxFailures: 0 });
    await one.registry.register('plain', () => null);
    const late = await run('agents', 'start', 'huge', '--id', 'hal', '--timeout', '1');
    expect(late).toMatchObject({ code: exitCodes.notInTime, err: expect.stringContaining("See 'quorate agents'") });
    expect(await run('agents', 'start', 'broken', '--id', 'bob')).toMatchObject({ code: exitCodes.failure });

    await pollUntil(() => one.agents.list().some(({ id }) => id === 'huge-1'));
    const { out } = await run('agents');
    expect(out).toMatch(/^plain .* one$/m);
    expect(out).toMatch(/^bob +failed +kind=broken it failed: Error: no licence$/m);
    expect(out).toMatch(/^huge-1 +waiting +kind=huge no node fits: see 'quorate place huge'$/m);
    expect(await run('agents', 'huge-1')).toMatchObject({
      code: exitCodes.noMatch,
      out: expect.stringContaining('wait'),
    });
    expect((await run('agents', 'kind=huge')).out).toBe('No agent matches.\n');
  });
});

describe('quorate place and rebalance', () => {
  it('say where agents would run, and what would move', async () => {
    const planned = await run('place', 'greeter', '--count', '2');
    expect(planned).toMatchObject({
      code: exitCodes.ok,
      out: expect.stringMatching(/^greeter-1 goes to .*\ngreeter-2 /),
    });
    const refused = await run('place', 'poet');
    expect(refused).toMatchObject({ code: exitCodes.noMatch, out: expect.stringContaining('does not host poet') });
    expect((await run('rebalance')).out).toMatch(/^Nothing to move\./);
    expect(await json('rebalance', '--apply')).toEqual({ moves: [], stuck: [] });
  });
});

describe('quorate drain', () => {
  it('moves all agents from the node', async () => {
    for (const id of ['ada', 'bob', 'cyd']) await one.agents.start('greeter', { id });
    await one.agents.move('ada', { to: one.id });
    const { code, out } = await run('drain');
    expect({ code, out }).toEqual({ code: exitCodes.ok, out: expect.stringMatching(/^ada runs on two$/m) });
    expect(one.registry.query({}, { scope: 'node' })).toEqual([]);
    expect(await one.call('ada', null)).toBe('hello');
  });
});

it('doctor names an agent whose factory keeps failing, before the mesh gives it up', async () => {
  await using simulation = await simulateMesh({ nodes: 1 });
  const [node] = simulation.nodes;
  node.agents.define('scribe', () => Promise.reject(new Error('no API key')), { count: 1 });
  while (node.agents.list()[0]?.error === undefined) await simulation.advance(10);
  expect(concernsOfWork({ queues: [], runs: [], schedules: [], agents: agentsOf(node) }, Date.now())).toMatchObject([
    { what: 'Agent scribe-1 does not run', why: expect.stringContaining('no API key') },
  ]);
});

describe('quorate up', () => {
  it('says that agents move before it stops', async () => {
    const module = join(runtime.path, 'kinds.mjs');
    writeFileSync(
      module,
      "export default (mesh) => mesh.agents.define('clock', () => () => Date.now(), { count: 1 });",
    );
    const interrupt = new AbortController();
    const onOut = (text: string): void => {
      if (text.includes('"agent-up"')) interrupt.abort();
    };
    const up = ['up', '--ephemeral', '--no-control', '--load', module, '--json'];
    const { out } = await runUntil(interrupt.signal, onOut, ...up);
    const events = out
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line));
    expect(events.slice(-2)).toMatchObject([{ event: 'stopping', agents: ['clock-1'] }, { event: 'stopped' }]);
  });

  it('an ephemeral node that names itself as the validator runs exclusive agents', async () => {
    const module = join(runtime.path, 'exclusive.mjs');
    writeFileSync(
      module,
      "export default (mesh) => mesh.agents.define('one', () => () => 1, { count: 1, consistency: 'strong' });",
    );
    const interrupt = new AbortController();
    const onOut = (text: string): void => {
      if (text.includes('"agent-up"')) interrupt.abort();
    };
    const up = ['up', '--ephemeral', '--validators', 'self', '--no-control', '--load', module, '--json'];
    expect((await runUntil(interrupt.signal, onOut, ...up)).out).toContain('one-1');
  });
});
