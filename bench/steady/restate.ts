/** Restate, with the agents as virtual objects. Of three nodes, two sync each record, as two of three validators do. */
import assert from 'node:assert/strict';
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { until } from '../peers/loops.ts';
import type { Place } from '../peers/place.ts';
import {
  freePorts,
  ingressAt,
  loadSdk,
  type Ports,
  serveHandlers,
  startRestate,
  urlsOnceUp,
} from '../peers/restate-server.ts';
import { type Account, changes, emptyAccount, ledgerKey, totalOf } from './account.ts';
import type { Application, Call, Servers, Setup, System } from './system.ts';

interface Context {
  get(name: string): Promise<Account | null>;
  set(name: string, value: Account): void;
  objectSendClient(definition: object, key: string): { add(): void };
}

export const restate: System = { serve, host, connect };

async function serve({ validators: length }: Setup, place: Place, folder: string): Promise<Servers> {
  // Restate stores the addresses of its nodes, so a store keeps its ports.
  const file = join(folder, 'ports.json');
  if (!existsSync(file)) writeFileSync(file, JSON.stringify(await Array.fromAsync({ length }, freePorts)));
  const nodes: [Ports, ...Ports[]] = JSON.parse(readFileSync(file, 'utf8'));
  const processes = nodes.map((ports, at) => {
    const name = `node-${at}`;
    mkdirSync(join(folder, name), { recursive: true });
    return startRestate(place, join(folder, name), ports, {
      'node-name': name,
      'auto-provision': at === 0,
      'default-replication': Math.floor(length / 2) + 1,
      'metadata-client.addresses': nodes.map(({ fabric }) => `http://127.0.0.1:${fabric}`),
    });
  });
  await Promise.all(nodes.map(urlsOnceUp));
  return { processes, address: (await urlsOnceUp(nodes[0])).join() };
}

const stateOf = async (context: Context): Promise<Account> => (await context.get('state')) ?? emptyAccount();

function saving<Input>(change: (state: Account, input: Input) => number) {
  return async (context: Context, input: Input): Promise<number> => {
    const state = await stateOf(context);
    const result = change(state, input);
    context.set('state', state);
    return result;
  };
}

const account = {
  name: 'account',
  // A week is Quorate's default retention. Restate's is a day.
  options: { journalRetention: { days: 7 }, idempotencyRetention: { days: 7 } },
  handlers: {
    add: saving(changes.add),
    addDeep: saving(changes.addDeep),
    fill: saving(changes.fill),
    async report(context: Context, count: number): Promise<number> {
      for (let n = 0; n < count; n++) context.objectSendClient(account, ledgerKey).add();
      return count;
    },
    total: async (context: Context): Promise<number> => totalOf(await stateOf(context)),
  },
};

async function host(setup: Setup, urls: string): Promise<Application> {
  const [admin = '', ingress = ''] = urls.split(',');
  await serveHandlers(admin, [loadSdk().object(account)]);
  const call = await connect(setup, ingress);
  await until('The first answer', async () => (await call('ready', 'total')) === 0);
  return { call, clientAddress: ingress, checkHistory: (count) => checkHistory(admin, count) };
}

async function checkHistory(admin: string, count: number): Promise<void> {
  const query = `SELECT count(*) AS kept FROM sys_invocation_status
    WHERE status = 'completed' AND target_handler_name = 'add' AND journal_size > 0`;
  const headers = { 'content-type': 'application/json', accept: 'application/json' };
  const response = await fetch(`${admin}/query`, { method: 'POST', headers, body: JSON.stringify({ query }) });
  const answer = await response.text();
  assert.ok(response.ok, `Restate did not count its history: ${answer}`);
  const { kept } = JSON.parse(answer).rows[0];
  assert.equal(kept, count, `Restate keeps ${kept} of ${count} calls with their journals. Check its retention.`);
}

async function connect(_setup: Setup, ingress: string): Promise<Call> {
  const post = ingressAt(ingress);
  return async (key, method, input, idempotencyKey) =>
    Number(await post(`/account/${key}/${method}`, input, { 'idempotency-key': idempotencyKey }));
}
