/**
 * Random edits of a method are deployed to two hosts, one at a time, with crashes and rollbacks, while calls are open.
 * The same code runs as an action and as a workflow.
 */
import { expect, it } from 'vitest';
import { type Rng, seededRng } from '../../../src/base/runtime/clock.ts';
import { defineAgent, type Flow, type Mesh, type WorkflowRun } from '../../../src/index.ts';
import { checkDeploy, simulateMesh } from '../../../src/testing.ts';
import { costly, seeds } from '../seeds.ts';

interface Line {
  readonly name: string;
  /** Makes it an approval. */
  readonly question?: string;
  /** The answers of patches that it needs. */
  readonly when: readonly (readonly [patch: string, answer: boolean])[];
}
interface Program {
  readonly lines: readonly Line[];
  readonly fields: readonly string[];
}

const first: Program = {
  lines: ['check', 'manager', 'charge', 'ship', 'auditor', 'mail'].map((name) => ({
    name,
    when: [],
    ...(/r$/.test(name) && { question: `${name}?` }),
  })),
  fields: ['calls'],
};

/** Adds, removes, moves or renames a line, changes a question, or adds a field. */
function edited({ lines, fields }: Program, rng: Rng, tag: string, isPatched: boolean): Program {
  const edit = rng.below(6);
  const live = lines.filter(
    ({ when, question }) => when.every(([, is]) => is) && (edit !== 4 || question !== undefined),
  );
  const old = live[rng.below(Math.max(1, live.length))];
  if (edit === 5 || old === undefined) return { lines, fields: [...fields, tag] };
  const guarded = (line: Line, answer: boolean): Line[] =>
    isPatched ? [{ ...line, when: [...line.when, [tag, answer]] }] : answer ? [line] : [];
  const at = lines.indexOf(old);
  if (edit === 0) return { fields, lines: lines.toSpliced(at, 0, ...guarded({ name: tag, when: [] }, true)) };
  const without = lines.toSpliced(at, 1, ...guarded(old, false));
  if (edit === 1) return { fields, lines: without };
  if (edit === 2) return { fields, lines: without.toSpliced(rng.below(without.length + 1), 0, ...guarded(old, true)) };
  const changed = edit === 3 ? { ...old, name: tag } : { ...old, question: `${tag}?` };
  return { fields, lines: without.toSpliced(at, 0, ...guarded(changed, true)) };
}

async function simulate(seed: number, isCareful: boolean) {
  const rng = seededRng(seed);
  const quiet = { debug() {}, info() {}, warn() {}, error() {} };
  const node = { logger: quiet };
  await using sim = await simulateMesh({ nodes: [node, node, node], validators: 1, seed });
  const [keeper] = sim.nodes;
  const keys = new Map<string, Set<string>>();
  const faults: string[] = [];
  let effects = 0;

  async function perform(flow: Flow, { lines }: Program): Promise<void> {
    for (const { name, question, when } of lines) {
      if (!when.every(([patch, answer]) => flow.patched(patch) === answer)) continue;
      if (question === undefined) {
        await flow.step(name, async ({ key }) => {
          effects += 1;
          for (const [of, seen] of [
            [`${flow.id} ${name}`, key],
            [key, name],
          ] as const)
            keys.set(of, (keys.get(of) ?? new Set<string>()).add(seen));
          await sim.advance(rng.below(1_500));
        });
      } else {
        const { note } = await flow.approve(name, question);
        if (note !== question) faults.push(`${flow.id}: the answer to ${note} counted for ${question}`);
      }
    }
  }
  const codeOf = (program: Program) => (mesh: Mesh) => {
    const account = defineAgent({
      name: 'account',
      idleMs: 2_000,
      state: Object.fromEntries(program.fields.map((field) => [field, 0])),
      actions: {
        async work({ flow, state }) {
          await perform(flow, program);
          for (const field of program.fields) state[field] = (state[field] as number) + 1;
          return program.fields;
        },
      },
    });
    mesh.agents.host(account);
    mesh.workflows.define('order', (flow) => perform(flow, program));
  };

  const runs: [agent: string | undefined, run: WorkflowRun<unknown>][] = [];
  const open = () => keeper.workflows.list({ open: true, limit: 1_000 });
  const stuck = async () => (await open()).flatMap(({ id, state }) => (state === 'stuck' ? [id] : [])).sort();
  async function answer(percent: number): Promise<void> {
    for (const { id, waitsFor } of await open()) {
      for (const wait of waitsFor.filter(() => rng.below(100) < percent))
        await keeper.workflows.get(id).approve(wait, { approved: true, note: wait.question as string });
    }
  }
  async function traffic(): Promise<void> {
    for (let call = 0; call < 2; call++) {
      const agent = keeper.agents.get<{ work: { (): Promise<void>; isDurable: true } }>('account', `${rng.below(8)}`);
      runs.push([agent.id, await agent.work.start(undefined, { timeoutMs: 120_000 })]);
    }
    runs.push([undefined, await keeper.workflows.start('order')]);
    await sim.advance(rng.below(4_000));
    await answer(50);
    await sim.advance(rng.below(1_200));
  }
  async function takeDown(host: 1 | 2): Promise<void> {
    if (rng.below(2) === 0) sim.crash(sim.nodes[host]);
    else await sim.nodes[host].stop();
  }
  const bringUp = async (host: 1 | 2, program: Program) => codeOf(program)(await sim.restart(sim.nodes[host]));

  const programs = [first];
  const counts = { predicted: 0, fitting: 0 };
  for (const host of [1, 2] as const) codeOf(first)(sim.nodes[host]);
  for (let round = 1; round <= 5; round++) {
    await traffic();
    const isRollback = !isCareful && round > 1 && rng.below(3) === 0;
    const last = programs.at(-1) as Program;
    const next = isRollback
      ? (programs.at(-2) as Program)
      : edited(last, rng, `v${round}`, isCareful || rng.below(2) === 0);
    programs.push(next);
    await takeDown(1);
    await bringUp(1, next);
    await traffic();

    // No code runs during the check, so that it sees the very journals that the new code will.
    await Promise.all([takeDown(1), takeDown(2)]);
    await sim.advance(15_000);
    const before = effects;
    const report = await checkDeploy(keeper, codeOf(next));
    expect(effects, 'the check runs no step').toBe(before);
    for (const host of [1, 2] as const) await bringUp(host, next);
    // A call meets the new code when it wakes.
    for (const { id } of await open()) await keeper.workflows.get(id).signal('wake').catch(unlessEnded);
    await sim.advance(45_000);
    // The check also warns of calls that pass a rolled-back patch without stopping.
    const stopping = report.problems.filter(({ message }) => !message.includes('It would go on'));
    expect(await stuck(), `round ${round}`).toEqual(stopping.map(({ id }) => id).sort());
    counts.predicted += report.broken;
    counts.fitting += report.runs - report.broken;
  }

  const lastAt = sim.now + 600_000;
  for (let left = await open(); left.length > 0; left = await open()) {
    if (sim.now > lastAt) expect(left, 'calls that never end').toEqual([]);
    for (const id of await stuck()) await keeper.workflows.get(id).cancel();
    await answer(100);
    await sim.advance(3_000);
  }
  const expected = new Map<string, Record<string, number>>();
  for (const [agent, run] of runs) {
    const { state } = await run.status();
    if (state === 'failed' || (isCareful && state !== 'done')) faults.push(`${run.id} is ${state}`);
    if (agent === undefined || state !== 'done') continue;
    const fields = expected.get(agent) ?? {};
    for (const field of (await run.result()) as string[]) fields[field] = (fields[field] ?? 0) + 1;
    expected.set(agent, fields);
  }
  for (const [agent, fields] of expected) {
    const stored = Object.entries((await keeper.agents.inspect(agent))?.state ?? {});
    expect(Object.fromEntries(stored.filter(([, count]) => count !== 0)), agent).toEqual(fields);
  }
  // A step that a patch has renamed has its effect under one name.
  for (const { lines } of isCareful ? programs : []) {
    for (const [at, { name, when }] of lines.entries()) {
      const old = lines[at + 1];
      const isRenamed =
        when.some(([patch]) => patch === name) && old?.when.some(([patch, is]) => patch === name && !is);
      for (const [, { id }] of isRenamed ? runs : [])
        if (keys.has(`${id} ${name}`) && keys.has(`${id} ${old?.name}`)) faults.push(`${id} ran both paths of ${name}`);
    }
  }
  expect([...keys].filter(([, seen]) => seen.size > 1)).toEqual([]);
  expect(faults).toEqual([]);
  return counts;
}

const unlessEnded = (error: { code?: string }) => expect(error.code).toBe('NOT_PERMITTED');

it.each(seeds(costly(6)))('no call stops if every edit has a patch: seed %i', async (seed) => {
  const { predicted, fitting } = await simulate(seed, true);
  expect([predicted, fitting > 10]).toEqual([0, true]);
});

it('the check predicts exactly the calls that careless edits and rollbacks stop', async () => {
  let predicted = 0;
  for (const seed of seeds(costly(9), [3])) {
    const counts = await simulate(seed, false).catch((error: Error) => {
      throw Object.assign(error, { message: `seed ${seed}: ${error.message}` });
    });
    predicted += counts.predicted;
  }
  expect(predicted).toBeGreaterThan(0);
});

it('an agent that was called before its kind was known, and has saved nothing, wakes for its answer', async () => {
  await using sim = await simulateMesh({ nodes: 2, validators: 1, latency: 20 });
  const [caller, host] = sim.nodes;
  const desk = defineAgent({ name: 'desk', idleMs: 1_000, actions: { ask: ({ flow }) => flow.approve('boss') } });
  host.agents.host(desk);
  const run = await caller.agents.get(desk, 'ada').ask.start();
  await sim.advance(30_000);
  await run.approve('boss', true);
  expect(await run.result({ timeoutMs: 60_000 })).toEqual({ approved: true });
});
