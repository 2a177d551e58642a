/** What one call of an action costs. Node 0 validates, node 1 hosts, and node 2 is another member. */
import { expect, it, vi } from 'vitest';
import { defineAgent } from '../../../src/index.ts';
import { controlProtocol } from '../../../src/p2p/detector/frames.ts';
import { SimulatedChannel } from '../../../src/p2p/simulated/channel.ts';
import { Tables } from '../../../src/protocols/store/machine/tables.ts';
import { RowTree } from '../../../src/storage/tree/row-tree.ts';
import { simulateMesh } from '../../../src/testing.ts';
import { skipRunChecks } from '../../checked-runs.ts';
import { count } from './count.ts';

const counter = defineAgent({
  name: 'counter',
  eager: true,
  state: { count: 0 },
  actions: {
    plain: ({ state }) => (state.count += 1),
    step: async ({ state, flow }) => (state.count += await flow.step('one', () => 1)),
  },
});

const columns = ['commits', 'reads', 'lookups', 'puts', 'deletes', 'rowBytes', 'packets', 'bytes'] as const;
const sum = (numbers: readonly number[]): number => numbers.reduce((total, one) => total + one, 0);
const line = (name: string, cells: readonly (string | number)[]): string =>
  name.padEnd(20) + cells.map((cell) => String(cell).padStart(9)).join('');

/** A read is a query to the validator, and a lookup is one search in its tree of rows. */
async function costOf(call: () => Promise<unknown>): Promise<Record<(typeof columns)[number], number>> {
  using gets = vi.spyOn(RowTree.prototype, 'get');
  using forwards = vi.spyOn(RowTree.prototype, 'ceiling');
  using backwards = vi.spyOn(RowTree.prototype, 'lower');
  using writes = vi.spyOn(Tables.prototype, 'write');
  using sends = vi.spyOn(SimulatedChannel.prototype, 'send');
  const { calls: frames, contexts: channels } = sends.mock;
  const { commits, queries } = await count(call);
  const rows = writes.mock.calls.flatMap(([key, row]) => (row === undefined ? [] : [key.length + row.length]));
  const packets = frames.filter((_, at) => (channels[at] as SimulatedChannel).protocol !== controlProtocol);
  return {
    commits,
    reads: sum(Object.values(queries)),
    lookups: sum([gets, forwards, backwards].map(({ mock }) => mock.calls.length)),
    puts: rows.length,
    deletes: writes.mock.calls.length - rows.length,
    rowBytes: sum(rows),
    packets: packets.length,
    bytes: sum(packets.map(([frame]) => frame.length)),
  };
}

it('a call takes these commits, rows and packets', async () => {
  skipRunChecks();
  await using mesh = await simulateMesh({ nodes: 3, validators: 1, latency: 1, seed: 1 });
  const [, host, member] = mesh.nodes;
  host.agents.host(counter);
  await mesh.advance(5_000);
  // The first calls open channels, accounts and the host's lease.
  for (const action of ['step', 'plain'] as const) await member.agents.get(counter, 'first')[action]();
  const table = [line('', columns)];
  for (const action of ['step', 'plain'] as const) {
    for (const [caller, node] of Object.entries({ host, member, user: host })) {
      const agent = node.agents.get(counter, `${action[0]}${caller[0]}`);
      const options = caller === 'user' ? { subject: 'ada' } : {};
      for (const state of ['new', 'warm', 'asleep']) {
        if (state === 'asleep') await node.agents.stop(agent.id);
        await mesh.advance(state === 'warm' ? 110 : 10); // The registry catches up.
        const cost = await costOf(() => agent[action](undefined, options));
        const cells = columns.map((column) => cost[column]);
        table.push(line(`${action} ${caller} ${state}`, cells));
      }
    }
  }
  expect(`\n${table.join('\n')}\n`).toMatchInlineSnapshot(`
    "
                          commits    reads  lookups     puts  deletes rowBytes  packets    bytes
    step host new               2        0       16       19        5     1256        4     1087
    step host warm              2        0        6       15        4     1089        4      903
    step host asleep            2        0        9       17        4     1244        4     1200
    step member new             2        0       16       19        5     1328        8     1484
    step member warm            2        0        6       15        4     1150        6     1002
    step member asleep          2        0        9       17        4     1305        8     1581
    step user new               2        0       24       26        6     1882        4     1145
    step user warm              2        0        9       16        5     1393        4      961
    step user asleep            2        0       12       18        5     1565        4     1260
    plain host new              2        0       17       18        5     1456        4     1035
    plain host warm             1        0        3        9        0      870        2      570
    plain host asleep           2        0       10       16        4     1437        4     1148
    plain member new            2        0       17       18        5     1522        8     1434
    plain member warm           1        0        3        9        0      936        4      670
    plain member asleep         2        0       10       16        4     1503        8     1531
    plain user new              2        0       22       25        6     2069        4     1089
    plain user warm             1        0        4        9        0     1094        2      624
    plain user asleep           2        0       12       17        5     1748        4     1202
    "
  `);
});

it('without eager, a call is stored after its wake, and before its code runs', async () => {
  await using mesh = await simulateMesh({ nodes: 2, validators: 1, latency: 1, seed: 1 });
  const bells = mesh.nodes[1].agents.host(defineAgent({ name: 'bell', actions: { ring: () => 1 } }));
  await mesh.advance(5_000);
  await bells.get('first').ring();
  for (const commits of [3, 2, 2])
    expect(await count(() => bells.get('a').ring())).toMatchObject({ commits, commands: { 'journal.start': 1 } });
});
