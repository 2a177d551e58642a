/** An agent whose action is whatever a test gives it, and one that keeps what it is sent. */
import { type ActionContext, defineAgent } from '../../../src/index.ts';
import { type SimulationOptions, simulateMesh } from '../../../src/testing.ts';

export type Code = (context: ActionContext<{ count: number }>) => unknown;

export const upTo = (count: number): number[] => [...Array(count).keys()];

export const log = defineAgent({
  name: 'log',
  state: { items: [] as unknown[] },
  actions: {
    add: ({ state }, item: unknown) => state.items.push(item),
    measure: ({ state }, text: string) => void state.items.push(text.length),
    echo: (_, text: string) => text,
    clear: ({ state }) => void state.items.splice(0),
  },
  queries: { all: ({ state }) => state.items },
});

/** The first node validates, and the last hosts. The agent `probe/KEY` runs the code that `codes` has under its key. */
export async function probing(options: Partial<SimulationOptions> = {}) {
  const sim = await simulateMesh({ nodes: 1, validators: 1, seed: 1, ...options });
  const [mesh, host = mesh] = sim.nodes as [(typeof sim.nodes)[number], (typeof sim.nodes)[number]?];
  const codes: Record<string, Code> = {};
  const probe = defineAgent({
    name: 'probe',
    retryMessages: { retries: 0 },
    eager: true,
    idleMs: 1_000,
    state: { count: 0 },
    actions: { run: (context) => codes[context.key]?.(context) },
    queries: { count: ({ state }) => state.count, peek: (context) => codes[context.key]?.(context as never) },
  });
  mesh.agents.host(log);
  host.agents.host(probe);
  const agent = (key: string, code: Code) => {
    codes[key] = code;
    return mesh.agents.get(probe, key);
  };
  return {
    sim,
    mesh,
    host,
    probe,
    codes,
    agent,
    async logged(key = 'a'): Promise<readonly unknown[]> {
      await sim.advance(500);
      return mesh.agents.get(log, key).all();
    },
    async runsOf(key: string) {
      await sim.advance(200);
      return (await mesh.workflows.list()).filter(({ id }) => id.startsWith(`probe/${key}/`));
    },
    [Symbol.asyncDispose]: () => sim.stop(),
  };
}
