/** Passes values that are small in memory, but far too large once copied. Reports the code of each error. */
import { createMesh, defineAgent, isQuorateError } from 'quorate';

const withItemAt = (index: number): unknown[] => Object.assign([], { [index]: true });
const repeated = (times: number, part: unknown): unknown[] => Array.from({ length: times }, () => part);

const values = {
  'one sparse list': () => ({ byUser: withItemAt(4_000_000_000) }),
  'several sparse lists': () => ({ byUser: [withItemAt(1_000_000), withItemAt(33_000_000)] }),
  'shared objects': () => ({ byUser: repeated(3_000, repeated(3_000, [])) }),
  'shared bytes': () => ({ byUser: repeated(100_000, new Uint8Array(2 ** 20)) }),
};
type Name = keyof typeof values;

const quiet = (): void => undefined;
const mesh = await createMesh({ logger: { debug: quiet, info: quiet, warn: quiet, error: quiet } });
const tally = defineAgent({
  name: 'tally',
  state: { byUser: [] as unknown[], calls: 0 },
  actions: {
    count: ({ state }, _?: unknown) => ++state.calls,
    state: ({ state }, name: Name) => void Object.assign(state, values[name]()),
    list: ({ lists }, name: Name) => lists.get('all').push(values[name]()),
    result: (_, name: Name) => values[name](),
    step: ({ flow }, name: Name) => flow.step('make', () => values[name](), { retries: 0 }),
    message: ({ flow }, name: Name): Promise<unknown> =>
      flow.call<{ count(value: unknown): number }>('tally', 'other').count(values[name]()),
  },
  queries: { reply: (_, name: Name) => values[name]() },
});
const agent = mesh.agents.host(tally).get('all');
mesh.agents.define('saver', ({ save }) => ({ keep: (name: Name) => save(values[name]() as never) }), {
  consistency: 'strong',
});
await mesh.agents.start('saver', { id: 'saver/all' });

const places: Record<string, (name: Name) => Promise<unknown>> = {
  state: agent.state,
  list: agent.list,
  result: agent.result,
  step: agent.step,
  message: agent.message,
  input: (name) => agent.count(values[name]()),
  save: (name) => mesh.call('saver/all', name, { method: 'keep' }),
};

const codeOf = (error: unknown): string =>
  isQuorateError(error) ? (isQuorateError(error.cause) ? codeOf(error.cause) : error.code) : String(error);

const codes: Record<string, string> = {};
for (const name of Object.keys(values) as Name[])
  for (const [place, pass] of Object.entries(places))
    codes[`${name} as ${place}`] = await pass(name).then(() => 'stored', codeOf);
codes['one sparse list as reply'] = await agent.reply('one sparse list').then(() => 'sent', codeOf);
process.send?.({ codes, calls: await agent.count() }, () => process.exit());
