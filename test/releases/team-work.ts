/** Agents in the home `eu`, with an open vote, a lock and a variable that learns, for a node of 9a22271f or later. */
import assert from 'node:assert/strict';
import { setTimeout as pause } from 'node:timers/promises';
import { hourMs, longWait, type Node, until } from './contents.ts';
import { byKeyIn } from './earlier-agents.ts';

const clerkOf = ({ quorate }: Node) =>
  quorate.defineAgent({
    name: 'clerk',
    home: byKeyIn(quorate),
    idleMs: 1_000,
    state: { sold: 0 },
    vote: ({ flow, key }) => key.endsWith('quick') || flow.approve('ballot', key).then(() => true),
    actions: {
      async sell({ flow, state }) {
        await flow.lock('drawer');
        return ++state.sold;
      },
      async guard({ flow }, lock: string) {
        const { token } = await flow.lock(lock);
        await flow.approve('leave', token);
        return token;
      },
      async decide({ flow }, participants: string[]) {
        const terms = { participants, proposal: 1, rule: 'unanimous', deadlineMs: hourMs } as const;
        const { outcome, votes } = await flow.propose('refund', terms);
        return [outcome, votes.length];
      },
      async write({ flow }) {
        const model = flow.variable<string>('model');
        const value = await model.suggest();
        await model.report(value === 'large' ? 0.9 : 0.1, { value });
      },
    },
    queries: { sold: ({ state }) => state.sold },
  });

const clerk = (node: Node, key: string) => node.mesh.agents.get(clerkOf(node), `eu/${key}`);
const keyed = (idempotencyKey: string) => ({ idempotencyKey, ...longWait });
const defineModel = ({ mesh }: Node) =>
  mesh.variables.choice('model', { choices: ['small', 'large'], default: 'small', learn: true });

let model: ReturnType<typeof defineModel>;

async function joinTeam(node: Node, isHost: boolean): Promise<void> {
  model = defineModel(node);
  if (isHost) node.mesh.agents.host(clerkOf(node));
}

/** Resolves with the run of this clerk that waits for a person. */
const asking = ({ mesh }: Node, key: string) =>
  until(async () => {
    const runs = await mesh.workflows.list({ agent: `clerk/eu/${key}`, ...longWait });
    return runs.find(({ waitsFor }) => waitsFor[0]?.question !== undefined);
  });

/** Leaves a vote that lacks one ballot, and a lock with a holder and a waiter. */
async function openTeamWork(node: Node, tag: string): Promise<void> {
  const voters = ['quick', 'slow'].map((pace) => `clerk/eu/${tag}-${pace}`);
  await clerk(node, `${tag}-chair`).decide.start(voters, keyed('vote'));
  await clerk(node, `${tag}-holder`).guard.start(tag, keyed('guard'));
  await asking(node, `${tag}-holder`);
  await clerk(node, `${tag}-waiter`).guard.start(tag, keyed('guard'));
  await asking(node, `${tag}-slow`);
}

async function finishTeamWork(node: Node, tag: string): Promise<void> {
  const approve = async (key: string, name: string) => {
    const run = node.mesh.workflows.get<number>((await asking(node, `${tag}-${key}`)).id);
    await run.approve(name, true, longWait);
    return run;
  };
  await approve('slow', 'ballot');
  assert.deepEqual(await clerk(node, `${tag}-chair`).decide.attach('vote').result(longWait), ['accepted', 2]);
  const held = await node.mesh.coordination.inspect(tag, longWait);
  const first = await (await approve('holder', 'leave')).result(longWait);
  assert.deepEqual(
    held?.holders.map(({ token }) => token),
    [first],
  );
  assert.ok((await (await approve('waiter', 'leave')).result(longWait)) > first);
}

async function learn(node: Node): Promise<void> {
  for (let trial = 0; trial < 30; trial++) await clerk(node, 'writer').write(undefined, longWait);
  await checkLearnt();
}

async function teach(_: Node, count: number): Promise<void> {
  for (let trial = 0; trial < count; trial++) model.report(trial % 2, { value: trial % 2 ? 'large' : 'small' });
}

async function trials(): Promise<number> {
  await model.get();
  return model.explain().learnt?.trials ?? 0;
}

const checkLearnt = (): Promise<boolean> => until(() => model.value === 'large');

/** Resolves with the number of the sale. It is repeated under its key until that is known. */
async function sell(node: Node, { till, key }: { readonly till: string; readonly key: string }): Promise<number> {
  for (; ; await pause(100)) {
    try {
      return await clerk(node, till).sell(undefined, keyed(key));
    } catch (error) {
      if (!['UNKNOWN_OUTCOME', 'NOT_DELIVERED'].includes((error as { code: string }).code)) throw error;
    }
  }
}

const sold = (node: Node, till: string) => clerk(node, till).sold(undefined, longWait);
const homeStatus = async ({ mesh }: Node) => (mesh.homes.at('eu').coordination as typeof mesh.coordination).status();
const findings = async ({ mesh }: Node) => mesh.health().findings;

export const teamSteps = {
  joinTeam,
  openTeamWork,
  finishTeamWork,
  learn,
  teach,
  trials,
  checkLearnt,
  sell,
  sold,
  homeStatus,
  findings,
};
