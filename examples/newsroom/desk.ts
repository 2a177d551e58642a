/** What the office runs: a workflow that has headlines for a story drafted, ranked and rated. */
import { type Mesh, type MeshFlow, schulze } from 'quorate';
import { judge } from './judge.ts';
import type { Draft } from './writer.ts';

export const sites = ['north', 'south', 'west'];
export const grant = { variables: [{ name: 'style', can: ['read', 'report'] }] } as const;

/** `release` stands for two versions of this file. The second adds a judge. */
export function hostDesk(mesh: Mesh, release: number, print: (line: string) => void): void {
  async function headline(flow: MeshFlow, story: string): Promise<void> {
    const { awards, unawarded } = await flow.allocate<string, Draft>('drafts', {
      bidders: sites.map((site) => `writer/${site}`),
      lots: [story],
      units: 4,
      goal: 'lowestCost',
      // Without these limits, a site that is offline would hold up the story.
      deadlineMs: 5_000,
      awardMs: 120_000,
    });
    if (awards.length === 0) return flow.step('print', () => print(`No headline. ${unawarded[0]?.reason}`));

    const jury = ['judge/coverage', 'judge/length'];
    if (release >= 2 && flow.patched('accuracy')) jury.push('judge/accuracy');
    const workingTitle = story.split(' ', 4).join(' ');
    const headlines = [...new Set([workingTitle, ...awards.map(({ result }) => result.text)])];
    const round = await flow.ask('rank', { participants: jury, question: { story, headlines } });
    const { winner, ranking, reason } = round.decide(schulze({ candidates: headlines, quorum: 2 }));
    if (winner === undefined) return flow.step('print', () => print(`No headline. ${reason}`));

    // Drafts of one prompt cannot all rank first, but they can all beat the working title.
    await flow.map(awards, ({ result: { text, ticket } }) =>
      flow.variable('style').rate(ticket, ranking.indexOf(text) < ranking.indexOf(workingTitle) ? 1 : 0),
    );
    const writers = [...new Set(awards.map(({ agent }) => agent))].sort().join(', ');
    await flow.step('print', () => print(`${winner} (${jury.length} judges; ${writers})`));
  }

  mesh.agents.host(judge);
  mesh.workflows.define('headline', headline, { patches: release >= 2 ? ['accuracy'] : [] });
}
