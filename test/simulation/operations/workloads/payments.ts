/**
 * Accounts in three homes pay each other with durable messages. Money is conserved, and each payer's messages arrive
 * once and in order. After a restore, that holds or health names the gap. All accounts also follow one topic.
 */
import type { ActionContext, Mesh, MeshFlow } from '../../../../src/index.ts';
import * as quorate from '../../../../src/index.ts';
import type { Record } from '../record.ts';
import { type Client, eventually, patience, type Workload } from './workload.ts';

const rules = { bank: {}, branch: { home: 'byKey' }, wallet: { home: 'spread' } } as const;
type Kind = keyof typeof rules;
type Account = readonly [kind: Kind, key: string];
const accounts: readonly Account[] = [
  ['bank', 'a'],
  ['bank', 'b'],
  ['branch', 'eu/a'],
  ['branch', 'shop/a'],
  ['branch', 'shop/b'],
  ['wallet', 'a'],
  ['wallet', 'b'],
];

const ways = ['send', 'send', 'burst', 'delayed', 'declined', 'call', 'call'] as const;
interface Payment {
  readonly from: Account;
  readonly to: Account;
  readonly amount: number;
  readonly way: (typeof ways)[number];
}
/** A credit with a `payer` is that account's next in number. */
interface Credit {
  readonly amount: number;
  readonly payer?: string;
  readonly number?: number;
}
interface Books {
  balance: number;
  sent: { [payee: string]: number };
  received: { [payer: string]: number };
  misplaced: string[];
  rates: number[];
}

/** What the operator has set up, and sees. */
export interface PaymentsSetup {
  /** The processes whose code cannot take a credit. */
  readonly unfit: Map<string, 'lacks the action' | 'refuses the message'>;
  /** Returns what health says of lost or forgotten messages, on any node. */
  gaps(): string[];
}

function credit({ state }: ActionContext<Books>, { amount, payer, number = 0 }: Credit): number {
  state.balance += amount;
  if (payer === undefined) return amount;
  const last = state.received[payer] ?? 0;
  if (number !== last + 1) state.misplaced.push(`payment ${number} of ${payer} after ${last}`);
  state.received[payer] = number;
  return amount;
}

async function pay({ id, state, send, flow }: ActionContext<Books>, { to, amount, way }: Payment): Promise<void> {
  const payee = send(accountOf(to[0]), to[1]);
  const name = to.join('/');
  for (let left = way === 'burst' ? 5 : 1; left > 0; left--) {
    state.balance -= amount;
    if (way === 'delayed') payee.credit({ amount }, { delayMs: 5_000 });
    else {
      state.sent[name] = (state.sent[name] ?? 0) + 1;
      payee.credit({ amount, payer: id, number: state.sent[name] });
    }
  }
  // A crash now replays the sends.
  if (amount % 4 === 0) await flow.sleep(300);
  if (way === 'declined') throw new Error('The payment is declined.');
}

const following = {
  follow: ({ subscribe }: ActionContext<Books>) => subscribe('rates', 'onRate', { from: 'start' }),
  onRate: ({ state }: ActionContext<Books>, rate: number) => void state.rates.push(rate),
};
const ratesOn = (mesh: Mesh) => mesh.streams.get<number>('rates', { keepMs: 365 * 86_400_000 });

const refusing = { '~standard': { version: 1, vendor: 'test', validate: () => ({ issues: [{ message: 'no' }] }) } };
const accountOf = (name: Kind, changes: object = {}) =>
  quorate.defineAgent({
    name,
    ...rules[name],
    idleMs: 1_000,
    state: { balance: 0, sent: {}, received: {}, misplaced: [], rates: [] } as Books,
    actions: { pay, credit, ...following },
    queries: { books: ({ state }) => ({ ...state }) },
    ...changes,
  });
const deploys = {
  fits: {},
  'lacks the action': { actions: { pay, ...following } },
  'refuses the message': { methods: { credit: { input: refusing } } },
};

/** The second half uses the result of the first, so a wrong result also loses money. */
async function transfer(flow: MeshFlow, { from, to, amount }: Payment): Promise<void> {
  const taken = await flow.call(accountOf(from[0]), from[1]).credit({ amount: -amount });
  if (amount % 2 === 0) await flow.call(accountOf(to[0]), to[1]).credit({ amount: -taken });
  else await flow.send(accountOf(to[0]), to[1]).credit({ amount: -taken });
}

/** Returns what is wrong with the books of all accounts. */
async function audit(mesh: Mesh): Promise<string[]> {
  const read = async ([kind, key]: Account) =>
    [`${kind}/${key}`, await mesh.agents.get(accountOf(kind), key).books(undefined, patience)] as const;
  const all = new Map(await Promise.all(accounts.map(read)));
  const total = all.values().reduce((sum, { balance }) => sum + balance, 0);
  const faults = total === 0 ? [] : [`the balances add up to ${total}`];
  for (const [payee, { received, misplaced }] of all) {
    faults.push(...misplaced.map((what) => `${payee} got ${what}`));
    for (const [payer, { sent }] of all)
      if (sent[payee] !== received[payer])
        faults.push(`${payer} sent ${sent[payee]} payments to ${payee}, which got ${received[payer]}`);
  }
  return faults;
}

/** Names the accounts that lack an item of the topic, or have one twice or out of order. A restore excuses nothing. */
async function misinformed(mesh: Mesh): Promise<string[]> {
  const kept = await Array.fromAsync(ratesOn(mesh).items({ live: false }), ({ value }) => value);
  const faults = kept.length === 0 ? ['the topic is empty'] : [];
  for (const [kind, key] of accounts) {
    const { rates } = await mesh.agents.get(accountOf(kind), key).books(undefined, patience);
    // A restored topic may have lost items that it had delivered.
    if (`${rates.filter((rate) => kept.includes(rate))}` !== `${kept}`)
      faults.push(`${kind}/${key} has ${rates} of ${kept}`);
  }
  return faults;
}

export function payments(record: Record, { unfit, gaps }: PaymentsSetup): Workload {
  const teller = quorate.defineAgent({
    name: 'teller',
    home: 'byKey',
    idleMs: 1_000,
    actions: { transfer: ({ flow }, payment: Payment) => transfer(flow, payment) },
  });
  const openRuns = new Map<string, Payment & { at: number }>();
  const followers = new Map<Account, number>();
  let rate = 0;

  /** Each accepted payment ends as its code says. */
  async function unfinished({ mesh }: Client): Promise<string[]> {
    const faults: string[] = [];
    for (const [id, { way, at }] of openRuns) {
      const found = await mesh.workflows
        .get(id)
        .status(patience)
        .catch((error: unknown) => (quorate.isQuorateError(error, 'NOT_FOUND') ? undefined : Promise.reject(error)));
      if (found === undefined || found.state === (way === 'declined' ? 'failed' : 'done')) openRuns.delete(id);
      else faults.push(`${id} (${way}, from ${at} ms) is ${found.state}: ${found.delay?.message}`);
    }
    return faults;
  }

  return {
    run({ name, mesh, signal, rng, repeat }) {
      const pick = <T>(choices: readonly T[]): T => choices[rng.below(choices.length)]!;
      const home = { host1: 'eu', host2: 'shop' }[name];
      const kinds = ({ eu: ['branch', 'wallet'], shop: ['branch'] }[home ?? ''] ?? ['bank', 'wallet']) as Kind[];
      for (const kind of kinds) mesh.agents.host(accountOf(kind, deploys[unfit.get(name) ?? 'fits']));
      const transfers = home === undefined ? mesh.workflows.define('transfer', transfer) : undefined;
      if (home !== undefined) mesh.agents.host(teller);
      // The payers are near, so that a home goes on paying while it is cut off.
      const payers = accounts.filter(([kind, key]) => (home ? key.startsWith(`${home}/`) : kind !== 'branch'));
      const options = { timeoutMs: 5_000, signal };
      const start = (payment: Payment) => {
        const [kind, key] = payment.from;
        if (payment.way !== 'call') return mesh.agents.get(accountOf(kind), key).pay.start(payment, options);
        return (
          transfers?.start(payment, options) ??
          mesh.agents.get(teller, `${home}/${rng.below(2)}`).transfer.start(payment, options)
        );
      };
      if (home === undefined) repeat(4_000, async () => `rate at ${await ratesOn(mesh).append(++rate)}`);
      repeat(500, async () => {
        // Each subscribes only once, because a second time would mend a subscription that has stalled.
        const mayLack = (one: Account) => !followers.has(one) || record.wasAtRisk(followers.get(one)!, 'rollback');
        for (const account of payers.filter(mayLack)) {
          await mesh.agents.get(accountOf(account[0]), account[1]).follow(undefined, options);
          followers.set(account, record.now);
        }
        return 'all follow the rates';
      });
      repeat(1_000, async () => {
        const payment = { from: pick(payers), to: pick(accounts), amount: 1 + rng.below(1_000), way: pick(ways) };
        openRuns.set((await start(payment)).id, { ...payment, at: Math.round(record.now) });
        record.count(`payments from ${home ?? 'the root'}`);
        return JSON.stringify(payment);
      });
    },
    async verify(client) {
      let faults: string[] = [];
      await client.process.sleep(10_000);
      await eventually(client, async () => {
        faults = [...(await unfinished(client)), ...(await audit(client.mesh))];
        return faults.length === 0;
      });
      await eventually(client, async () => (await misinformed(client.mesh)).length === 0);
      for (const fault of await misinformed(client.mesh)) record.violated('topics', fault);
      const named = gaps();
      if (named.length > 0 && record.rollbacks === 0) record.violated('health', `without a restore: ${named}`);
      if (faults.length > 0 && named.length === 0) record.violated('payments', faults.join('\n'));
      const waiting = faults.filter((fault) => / is (running|waiting|stuck)/.test(fault));
      if (waiting.length > 0) record.violated('liveness', waiting.join('\n'));
      record.count(faults.length === 0 ? 'balanced books' : 'named gaps');
    },
  };
}
