// The application. Reviewers bid for the job of summarizing a document, and then vote on the summary.
import { generateText, type LanguageModel, wrapLanguageModel } from 'ai';
import { defineAgent, type FoundAgent, type Mesh, type MeshFlow } from 'quorate';
import { durable, shared } from 'quorate/ai-sdk';

export type Model = Exclude<LanguageModel, string>;

/** Each reviewer judges a summary by one question. */
const questions = {
  ada: 'Does the summary agree with the document?',
  bo: 'Does the summary say what the document is about?',
  cy: 'Is the summary easy to understand?',
};

const reviewerWith = (model: Model) =>
  defineAgent({
    name: 'reviewer',
    capabilities: ['review'],
    // List each name that you give to flow.patched. A rollback to this release is then safe.
    patches: [],
    retryQueries: true, // If a process dies, another one answers its queries.
    state: { question: '', credits: 100 },
    // The winner pays, so the work goes round. Several wins at once can leave it in debt.
    bid: ({ state }) => Math.max(0, Math.floor(state.credits / 2)),
    async vote({ state, flow }, { document, summary }: { document: string; summary: string }) {
      const prompt = `Document:\n${document}\n\nSummary:\n${summary}\n\n${state.question} Answer yes or no.`;
      const { text } = await generateText(durable(flow, { model, prompt, temperature: 0, maxOutputTokens: 20 }));
      return { accept: /^\W*yes/i.test(text), reason: text };
    },
    actions: {
      hire({ state }, question: string) {
        state.question = question;
      },
      async summarize({ state, flow }, job: { document: string; team: readonly FoundAgent[]; price: number }) {
        const { document, team, price } = job;
        const variable = flow.variable<number>('temperature');
        const temperature = await variable.suggest();
        const prompt = `Document:\n${document}\n\nSummarize the document in one sentence.`;
        const { text: summary } = await generateText(
          durable(flow, { model, prompt, temperature, maxOutputTokens: 100 }),
        );
        const proposal = { document, summary };
        const { accepted, votes } = await flow.propose('summary', { participants: team, proposal, rule: 'majority' });
        await variable.report(votes.filter(({ accept }) => accept).length / votes.length, { value: temperature });
        state.credits -= price;
        return { summary, temperature, accepted, votes };
      },
      // Nobody takes other work until all have been paid.
      async settle({ state, flow }, team: readonly FoundAgent[]) {
        state.credits += 15;
        await flow.arrive('settled', { participants: team });
      },
    },
  });

export async function hostTeam(mesh: Mesh, provider: Model) {
  // All processes together ask the model at most this often.
  const model = wrapLanguageModel({ model: provider, middleware: shared(mesh, 'model', { perMinute: 120 }) });
  mesh.variables.float('temperature', { min: 0, max: 2, default: 0.7, learn: true });
  const reviewer = reviewerWith(model);
  const reviewers = mesh.agents.host(reviewer);
  await Promise.all(Object.entries(questions).map(([key, question]) => reviewers.get(key).hire.start(question)));

  async function review(flow: MeshFlow, document: string) {
    const team = await flow.find({ capabilities: 'review' });
    const terms = { bidders: team, resource: 'a summary', mechanism: 'sealedBidSecondPrice', bidMs: 60_000 } as const;
    const { winner, price = 0 } = await flow.auction('job', terms);
    if (winner === undefined) throw new Error('No reviewer has bid.');
    const verdict = await flow.call(reviewer, winner).summarize({ document, team, price });
    await flow.map(team, (member) => flow.call(reviewer, member).settle(team));
    return { author: winner.agent, price, ...verdict };
  }
  return mesh.workflows.define('review', review, { patches: [] });
}
