/** Holds one election in a data directory, or continues it. It reports each answer, and then the exported round. */
import { setTimeout as sleep } from 'node:timers/promises';
import { borda, createMesh, defineAgent, plurality, schulze } from '../../src/index.ts';
import { readElection } from './preflib.ts';

export type Report = 'answering' | { readonly file: string; readonly meshId: string };

const [path = '', dataDir = '', phase] = process.argv.slice(2);
const { candidates, ballots } = readElection(path);
const report = (news: Report): Promise<unknown> => new Promise((sent) => process.send?.(news, sent));

const voter = defineAgent({
  name: 'voter',
  state: { ballot: undefined as unknown },
  actions: {
    mark({ state }, ballot: unknown) {
      state.ballot = ballot;
    },
  },
  answers: {
    async rank({ state, flow }) {
      await flow.step('report', () => report('answering'));
      return state.ballot;
    },
  },
});

const mesh = await createMesh({ mode: 'cluster', mesh: 'check-elections', dataDir });
const voters = mesh.agents.host(voter, { idleMs: 200 });
const election = mesh.workflows.define('election', async (flow) => {
  const round = await flow.ask('rank', { participants: ballots.map((_, key) => `voter/${key}`), question: candidates });
  for (const rule of [plurality, borda, schulze]) round.decide(rule({ candidates }));
  return round.id;
});

if (phase === 'begin') {
  await Promise.all(ballots.map((ballot, key) => voters.get(`${key}`).mark(ballot)));
  // The round begins when all voters are asleep.
  while (mesh.agents.list().length > 0) await sleep(100);
  await election.start(undefined, { id: 'election' });
}
const id = (await mesh.workflows.get('election').result()) as string;
await report({ file: await mesh.rounds.export(id), meshId: mesh.status().meshId as string });
await mesh.stop();
