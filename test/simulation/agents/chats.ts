/** A kind of agents on two hosts, in each of the three sorts. Node 0 hosts nothing. */
import {
  type AgentContext,
  type AgentKindOptions,
  defineAgent,
  type HostOptions,
  type Mesh,
} from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';

type State = { lines: unknown[] };
/** With `idleMs`, the agents are durable. */
type Options = Pick<HostOptions, 'idleMs' | 'replace' | 'maxFailures' | 'stopTimeoutMs'> &
  Pick<AgentKindOptions, 'consistency'>;
type Answer = { pauses: number[]; throws: boolean };

export const supervisedSorts: [string, Options][] = [
  ['an eventual', { consistency: 'eventual' }],
  ['a strong', { consistency: 'strong' }],
];
export const sorts: [string, Options][] = [...supervisedSorts, ['a durable', { idleMs: 5_000 }]];

export async function chats(options: Options) {
  const quiet = () => {};
  const logger = { debug: quiet, info: quiet, warn: quiet, error: quiet };
  const sim = await simulateMesh({ nodes: [{ logger }, { logger }, { logger }], validators: 1 });
  const starts: string[] = [];
  const say = (version: string, { lines }: State, text: string): string => {
    lines.push(text === 'unsavable' ? quiet : text);
    return `${version}: ${lines}`;
  };
  /** Writes a word after each pause in the background, and ends the stream if there are any. */
  async function answer(streams: AgentContext['streams'], { pauses, throws }: Answer): Promise<void> {
    const writer = await streams.get('answer').open();
    void (async () => {
      for (const ms of pauses) await sim.advance(ms).then(() => writer.write('word'));
      if (pauses.length > 0) await writer.end();
    })();
    if (throws) throw new Error('The model is overloaded.');
  }
  const code =
    (version: string) =>
    ({ state = { lines: [] }, save, streams, alarms }: AgentContext<State>) => {
      starts.push(version);
      return {
        history: () => state.lines,
        wait: (ms: number) => sim.advance(ms),
        async say(text: string) {
          const said = say(version, state, text);
          await save(state);
          return said;
        },
        tryToSave: () => save({ lines: [quiet] }).catch(({ code }): string => code),
        async think(ms: number) {
          await sim.advance(ms);
          return this.say('thought');
        },
        remind: () => alarms.set('history', { delayMs: 3_600_000 }),
        answer: (how: Answer) => answer(streams, how),
      };
    };
  const definition = (version: string) =>
    defineAgent({
      name: 'chat',
      state: { lines: [] } as State,
      local({ alarms, streams }) {
        starts.push(version);
        return { alarms, streams };
      },
      actions: {
        say: ({ state }, text: string) => say(version, state, text),
        async think({ flow, state }, ms: number) {
          await flow.step('think', () => sim.advance(ms));
          return say(version, state, 'thought');
        },
      },
      queries: {
        history: ({ state }) => state.lines,
        wait: (_, ms: number) => sim.advance(ms),
        // These two are no actions, because a run keeps the record of its agent and closes its streams by itself.
        remind: ({ local }) => local.alarms.set('history', { delayMs: 3_600_000 }),
        answer: ({ local }, how: Answer) => answer(local.streams, how),
      },
      retryQueries: false,
    });
  const [caller, ...hosts] = sim.nodes;
  const define = (version: string, given = options) =>
    hosts.map(({ agents }) =>
      given.idleMs === undefined
        ? agents.define('chat', code(version), { concurrency: 1, ...given })
        : agents.host(definition(version), { concurrency: 1, ...given }),
    );
  const kinds = define('old');
  await sim.advance(2_000);
  const get = (key: string) => caller.agents.get<ReturnType<ReturnType<typeof code>>>('chat', key);
  return {
    ...{ sim, caller, starts, define, kinds, get },
    ada: get('ada'),
    host: () => hosts.find(({ id }) => id === caller.registry.lookup('chat/ada')?.node) as Mesh,
    [Symbol.asyncDispose]: () => sim[Symbol.asyncDispose](),
  };
}
