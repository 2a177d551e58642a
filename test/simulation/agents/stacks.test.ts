/** The stack of what the application threw is in the log of its node, and nowhere else. */
import { inspect } from 'node:util';
import { expect, it } from 'vitest';
import type { Mesh } from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';

/** Each runs `code` on the host, and returns how the caller asks for it. */
const ways: Record<string, (host: Mesh, code: () => never) => (caller: Mesh) => Promise<unknown>> = {
  handler(host, code) {
    void host.registry.register('a', code);
    return (caller) => caller.call('a', null);
  },
  stream(host, code) {
    void host.registry.register('a', async function* () {
      yield code();
    });
    return (caller) => Array.fromAsync(caller.stream('a', null));
  },
  factory(host, code) {
    host.agents.define('a', code, { maxFailures: 0 });
    return (caller) => caller.agents.start('a');
  },
  step(host, code) {
    host.workflows.define('a', (flow) => flow.step('s', code));
    return async (caller) => (await caller.workflows.start('a')).result();
  },
  workflow(host, code) {
    host.workflows.define('a', code);
    return async (caller) => (await caller.workflows.start('a')).result();
  },
  task(host, code) {
    void host.coordination.tasks('a').work(code);
    return async ({ coordination }) =>
      coordination.tasks('a').result(await coordination.tasks('a').add({ input: 1, attempts: 1 }));
  },
};

it.each(Object.keys(ways).flatMap((way) => [[way, 'warn', TypeError] as const, [way, 'debug', Error] as const]))(
  'of a %s, at %s',
  async (way, level, Thrown) => {
    const levels: string[] = [];
    const at = (name: string) => (_: string, data?: object) => inspect(data).includes('culprit') && levels.push(name);
    const logger = { debug: at('debug'), info: at('info'), warn: at('warn'), error: at('error') };
    await using sim = await simulateMesh({ nodes: [{ logger, logLevel: 'debug' }, {}] });
    const [host, caller] = sim.nodes as [Mesh, Mesh];
    const ask = ways[way]!(host, function culprit() {
      throw new Thrown('no address');
    });
    await sim.advance(2_000);
    const told = inspect(await ask(caller).catch((error) => error), { depth: 10 });
    // The host does not know that another node awaits a workflow, so it warns of the failed run.
    const expected = { step: [level, 'warn'], workflow: ['warn'] }[way] ?? [level];
    expect([levels, told.includes('no address'), told.includes('culprit')]).toEqual([expected, true, false]);
  },
);
