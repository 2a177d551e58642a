/** Tills that report to one eager ledger. Node 0 validates and hosts the tills, and the other nodes host the ledger. */
import { vi } from 'vitest';
import { type ActionContext, type AgentDefinition, defineAgent, type Mesh } from '../../../src/index.ts';
import { CommandClient } from '../../../src/protocols/store/client/client.ts';
import { type SimulatedMesh, type SimulationOptions, simulateMesh } from '../../../src/testing.ts';

export type Twists = Record<string, (context: ActionContext<{ names: string[] }>, node: Mesh) => unknown>;

type Nodes = readonly [Mesh, Mesh, ...Mesh[]];
type WithFollowers = { readonly followers?: readonly unknown[] };

export const patient = { timeoutMs: 300_000 };

export const fail = (): never => {
  throw new Error('declined');
};

/** The action `note` adds a name to the state. It returns its place, or else runs the name's twist. */
export async function ledgerScene(twists: Twists = {}, traits: object = {}, options: Partial<SimulationOptions> = {}) {
  const sim = (await simulateMesh({ nodes: 2, validators: 1, latency: 1, ...options })) as SimulatedMesh<Nodes>;
  const sent = vi.spyOn(CommandClient.prototype, 'repeat');
  const ran: string[] = [];
  const ledgerOn = (node: Mesh) =>
    defineAgent({
      name: 'ledger',
      retryMessages: { retries: 0 },
      eager: true,
      state: { names: [] as string[] },
      ...traits,
      actions: {
        note(context, name: string): unknown {
          ran.push(name);
          const place = context.state.names.push(name);
          return twists[name] === undefined ? place : twists[name](context, node);
        },
        hold: ({ flow }) => flow.event('go'),
      },
      queries: { names: ({ state }) => state.names, log: ({ lists }) => lists.get('log').slice() },
    });
  const kind = ledgerOn(sim.nodes[0]);
  const till = defineAgent({
    name: 'till',
    state: { sent: [] as string[] },
    actions: {
      report({ state, send }, names: string[]) {
        state.sent.push(...names);
        for (const name of names) send(kind, 'a').note(name);
      },
      ask: ({ flow }, names: string[]) =>
        Promise.all(
          names.map((name) =>
            flow
              .call(kind, 'a')
              .note(name)
              .catch(({ code }) => code),
          ),
        ),
    },
    queries: { sent: ({ state }) => state.sent },
  });
  const deploy = (node: Mesh): unknown =>
    node.agents.host((node === sim.nodes[0] ? till : ledgerOn(node)) as AgentDefinition);
  sim.nodes.forEach(deploy);
  await sim.advance(2_000);
  const ledger = () => sim.nodes[0].agents.get(kind, 'a');
  return {
    sim,
    ran,
    kind,
    deploy,
    ledger,
    till: (key = 'a') => sim.nodes[0].agents.get(till, key),
    /** Lets what `fill` stores wait behind a call, and then run. */
    async queue(fill: () => unknown) {
      const hold = await ledger().hold.start();
      await fill();
      await sim.advance(100);
      await hold.signal('go');
      await sim.advance(1_000);
    },
    /** Returns the number of followers in each command with some that the validators have accepted. */
    followers: (): number[] =>
      sent.mock.calls
        .filter((_, index) => sent.mock.settledResults[index]?.value?.ok)
        .flatMap(([command]) => ((command.ends ?? command) as WithFollowers).followers?.length || []),
    async [Symbol.asyncDispose]() {
      sent.mockRestore();
      await sim.stop();
    },
  };
}
