/** A kind of agents on two hosts, in each of the three sorts. Node 0 hosts nothing. */
import type { AgentContext, AgentKindOptions, Mesh } from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';

type Options = AgentKindOptions<unknown[]>;

export const sorts: [string, Options][] = [
  ['an eventual', { consistency: 'eventual' }],
  ['a strong', { consistency: 'strong' }],
  ['a sleeping', { idleMs: 5_000 }],
];

export async function chats(options: Options) {
  const quiet = () => {};
  const logger = { debug: quiet, info: quiet, warn: quiet, error: quiet };
  const sim = await simulateMesh({ nodes: [{ logger }, { logger }, { logger }], validators: 1 });
  const starts: string[] = [];
  const code =
    (version: string) =>
    ({ state = [], save, streams, alarms }: AgentContext<unknown[]>) => {
      starts.push(version);
      return {
        history: () => state,
        async say(text: string) {
          state.push(text === 'unsavable' ? quiet : text);
          await save(state);
          return `${version}: ${state}`;
        },
        tryToSave: () => save([quiet]).catch(({ code }): string => code),
        async think(ms: number) {
          await sim.advance(ms);
          return this.say('thought');
        },
        remind: () => alarms.set('history', { delayMs: 3_600_000 }),
        /** Writes a word after each pause in the background, and ends the stream if there are any. */
        async answer({ pauses, throws }: { pauses: number[]; throws: boolean }) {
          const writer = await streams.get('answer').open();
          void (async () => {
            for (const ms of pauses) await sim.advance(ms).then(() => writer.write('word'));
            if (pauses.length > 0) await writer.end();
          })();
          if (throws) throw new Error('The model is overloaded.');
        },
      };
    };
  const [caller, ...hosts] = sim.nodes;
  const define = (version: string, given = options) =>
    hosts.map((host) => host.agents.define('chat', code(version), { concurrency: 1, ...given }));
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
