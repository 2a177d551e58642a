/** A chair whose action is whatever a test gives it, and jurors who do what the question tells each of them. */
import assert from 'node:assert/strict';
import { defineAgent, type Mesh, type MeshFlow, type Round, type RoundStatus } from '../../../src/index.ts';
import { type SimulationOptions, simulateMesh } from '../../../src/testing.ts';

export type Script = Record<string, { readonly says?: unknown; readonly afterMs?: number; readonly throws?: string }>;

export const hourMs = 3_600_000;

export const juror = defineAgent({
  name: 'juror',
  idleMs: 1_000,
  state: { isSworn: false },
  actions: { swear: ({ state }) => (state.isSworn = true) },
  answers: {
    async verdict({ flow, key }, script: Script) {
      const { says, afterMs, throws } = script[key] ?? {};
      if (afterMs !== undefined) await flow.sleep(afterMs);
      if (throws !== undefined) await flow.step('think', () => Promise.reject(new Error(throws)));
      return says;
    },
    measure: ({ key }, text: string) => text.length + Number(key),
  },
});

/** Returns the options with which the jurors in a script are asked. */
export const playing = (script: Script) => ({
  participants: Object.keys(script).map((key) => `juror/${key}`),
  question: script,
});

/** Returns the value of each participant that has answered, and the state of each other. */
export const inShort = ({ answers = [] }: Partial<Pick<Round, 'answers'>>): unknown[] =>
  answers.map((one) => (one.state === 'answered' ? one.value : one.state));

/** The first node validates. With three nodes, the second hosts the chair and the third the jurors. */
export async function court(options: Partial<SimulationOptions> = {}) {
  const warnings: string[] = [];
  const note = (text: string): void => void warnings.push(text);
  const logger = { debug() {}, info() {}, warn: note, error: note };
  const nodes = Array.from({ length: Number(options.nodes ?? 1) }, () => ({ logger }));
  const sim = await simulateMesh({ validators: 1, seed: 1, ...options, nodes });
  const mesh = sim.nodes[0] as Mesh;
  const codes: Record<string, (flow: MeshFlow) => unknown> = {};
  const chair = defineAgent({
    name: 'chair',
    eager: true,
    idleMs: 1_000,
    actions: { run: ({ flow, key }) => codes[key]?.(flow) },
  });
  (sim.nodes[1] ?? mesh).agents.host(chair);
  (sim.nodes[2] ?? mesh).agents.host(juror);

  async function start<Result>(code: (flow: MeshFlow) => Promise<Result>, key = 'a') {
    codes[key] = code;
    return mesh.workflows.get<Result>((await mesh.agents.get(chair, key).run.start()).id);
  }

  return {
    sim,
    mesh,
    chair,
    codes,
    warnings,
    start,
    run: async <Result>(code: (flow: MeshFlow) => Promise<Result>, key?: string) => (await start(code, key)).result(),
    /** Resolves with the newest round. */
    async latest(): Promise<RoundStatus> {
      const [summary] = await mesh.rounds.list({ limit: 1 });
      const status = summary && (await mesh.rounds.get(summary.id));
      assert(status, 'No round has been opened.');
      return status;
    },
    async kill(host: 'chair' | 'jurors'): Promise<void> {
      const node = sim.nodes[host === 'chair' ? 1 : 2] as Mesh;
      sim.crash(node);
      const { agents } = await sim.restart(node);
      if (host === 'chair') agents.host(chair);
      else agents.host(juror);
    },
    [Symbol.asyncDispose]: () => sim.stop(),
  };
}
