/** Selections on the command line and over HTTP. */
import { afterAll, expect, it } from 'vitest';
import { serveControl } from '../../../src/admin.ts';
import { createMesh, defineAgent } from '../../../src/index.ts';
import { run } from '../../cli/ran.ts';
import { runtimeFolder } from '../../cli/runtime-folder.ts';
import { apiOf } from '../../integrations/http/api.ts';
import { quiet } from '../../mesh/mesh-nodes.ts';

const runtime = runtimeFolder('quorate-select-');
const mesh = await createMesh({ logger: quiet });
await serveControl(mesh);
afterAll(async () => {
  await mesh.stop();
  runtime.remove();
});

const orders = mesh.agents.host(
  defineAgent({
    name: 'order',
    state: { cents: 0, note: '' },
    actions: {
      set: ({ state }, fields: object) => void Object.assign(state, fields),
      pay: (_, error: string) => Promise.reject(new Error(error)),
    },
  }),
);
const tags = mesh.agents.host(
  defineAgent({ name: 'tag', state: { n: 0 }, actions: { add: ({ state }) => ++state.n } }),
);
await Promise.all(Array.from({ length: 140 }, (_, key) => tags.get(`${key}`).add()));
await orders.get('007').set({ cents: -5, note: '=1,2' });
await orders.get('7').set({ note: 'paid' });
// A large state, whose second save is a patch.
await orders.get('big').set({ note: 'x'.repeat(100_000) });
await orders.get('big').set({ cents: -9 });
for (const error of ['no card 11', 'no card 12', 'expired']) await expect(orders.get('7').pay(error)).rejects.toThrow();
await mesh.agents.stop('order/007');

const ran = (line: string) => run(...line.split(' '));
const quorate = (line: string) => ran(line).then(({ code, out, err }) => `${code} ${out}${err}`);

it('a list shows errors, and says where it ends', async () => {
  expect(await quorate('workflows list --state failed --limit 2')).toMatch(
    /ERROR\n.*expired\n.*no card 12\nOnly the newest 2/,
  );
  expect(await quorate('workflows list --state failed --limit 3')).toMatch(/no card 11\n$/);
  const line = 'workflows list error~card --oldest-first --limit 1';
  const [, after] = /no card 11\nMore .* --after (\S+)\n$/.exec(await quorate(line)) ?? [];
  expect(await quorate(`${line} --after ${after}`)).toMatch(/ERROR\n.*no card 12\n$/);
  const { out, err } = await ran(`${line} --json`);
  expect(JSON.parse(out)).toMatchObject({ action: 'pay', error: 'no card #', failure: { message: 'no card 11' } });
  expect(JSON.parse(err)).toEqual({ next: after });
});

it('counts, and says what it folds', async () => {
  expect(await quorate('workflows list state=failed --since 1h --count-by error,release --limit 1')).toMatch(
    /^0 COUNT +ERROR +RELEASE +EXAMPLE\n2 +no card # +- +order\/7\/pay\S+\n3 runs in all.\nSmaller groups have 1 run\./,
  );
  expect(await quorate('workflows list kind!=order --count')).toBe('0 140\n');
  expect(await quorate('workflows list error~12 --count')).toBe('0 1\n');
  expect((await ran('agents search --count-by kind --csv')).out).toBe(
    'count,kind,example\r\n140,tag,tag/0\r\n3,order,order/007\r\n',
  );
});

it('selects agents by their states, and wakes none', async () => {
  expect(await quorate('agents search state.cents!=0 --fields id,state.cents --csv')).toBe(
    '0 id,state.cents\r\norder/007,-5\r\norder/big,-9\r\n',
  );
  expect(await quorate('agents search key=007 --fields state.note --json')).toBe('0 {"state.note":"=1,2"}\n');
  expect(await quorate('agents search state.note="=1,2" --since 1h')).toMatch(/^0 AGENT.*\norder\/007 .*asleep\n$/);
  expect(await quorate('agents search all --until 1h')).toBe('4 No agent matches.\n');
  expect((await ran('agents search kind=tag --fields savedAt --csv')).out.match(/Z\r\n/g)).toHaveLength(140);
  expect(mesh.registry.lookup('order/007')).toBeUndefined();
});

it.each([
  ['workflows list kind!=odrer', "Did you mean 'order'"],
  ['workflows list {}', 'empty'],
  ['workflows list --since yesterday', 'must be a time'],
  ['workflows list --count-by eror', "Did you mean 'error'"],
  ['workflows list --after nonsense', 'not a cursor'],
  ['workflows list --count --fields id', 'leave out --fields'],
  ['agents search kind=', 'empty value'],
  ['agents search kind!=odrer --count', "Did you mean 'order'"],
  ['agents search state.cnets!=0', "Did you mean 'cents'"],
  ['agents search state.cnets=null', "Did you mean 'cents'"],
  ['agents search language=ts', 'custom.language'],
])('refuses %s', async (line, advice) => {
  expect(await ran(line)).toMatchObject({ code: 2, out: '', err: expect.stringContaining(advice) });
});

it('a client selects only within its grant', async () => {
  const api = await apiOf(mesh);
  const as = async (grant: object) => {
    const authorization = `Bearer ${await mesh.access.grant({ subject: 'ada', ...grant })}`;
    return (route: string, input: object) => api.ask(route, input, { authorization });
  };
  const reader = await as({ agents: [{ prefix: 'order/' }], runs: [{ prefix: '', can: ['read'] }] });
  const owner = await as({ agents: [{ prefix: '', can: ['read', 'serve'] }], runs: [{ prefix: '', can: ['manage'] }] });
  const where = 'prefix=order/';
  expect((await reader('agents/count', { where })).body).toMatchObject({ total: 3 });
  expect((await reader('agents/count', { where: `${where} kind!=tag` })).status).toBe(400);
  expect((await reader('workflows/list', { state: 'failed' })).body).toEqual(
    Array(3).fill(expect.not.objectContaining({ failure: expect.anything() })),
  );
  for (const [route, input] of [
    ['agents/select', { where: 'all' }],
    ['agents/select', { where: `${where} state.cents<0` }],
    ['agents/select', { where, fields: ['state'] }],
    ['agents/count', { where, by: ['state.cents'] }],
    ['workflows/select', { where: { state: 'failed' } }],
    ['workflows/count', { where: 'all', by: ['error'] }],
  ] as const) {
    expect([(await reader(route, input)).status, (await owner(route, input)).status], route).toEqual([403, 200]);
    for (const empty of [{}, '', undefined]) expect((await owner(route, { where: empty })).status).toBe(400);
  }
});

it('a search of errors matches neither the id of a run nor the name of its step', async () => {
  await using own = await createMesh({ logger: quiet });
  own.workflows.define('pay', (flow, message: string) =>
    flow.step('ask the provider', () => Promise.reject(new Error(message)), { retries: 0 }),
  );
  for (const [id, message] of Object.entries({ a503f: 'declined', b: 'the provider said 503' }))
    await expect((await own.workflows.start('pay', message, { id })).result()).rejects.toThrow(message);
  for (const term of ['error~503', 'error~provider'])
    expect(await Array.fromAsync(own.workflows.select(term), ({ id }) => id)).toEqual(['b']);
});
