// The application. Reviewers bid for documents, each winner writes a summary, and all of them judge it.
import { generateText, type LanguageModel, wrapLanguageModel } from 'ai';
import { type Award, defineAgent, type Mesh, type MeshFlow, majorityVote } from 'quorate';
import { durable, shared } from 'quorate/ai-sdk';
import { z } from 'zod';

export type Model = Exclude<LanguageModel, string>;
type Draft = { summary: string; temperature: number; ticket: string };

/** Each reviewer judges a summary by one question. */
const questions = {
  ada: 'Does the summary agree with the document?',
  bo: 'Does the summary say what the document is about?',
  cy: 'Is the summary easy to understand?',
};
const verdict = z.object({ vote: z.string(), reason: z.string() });
/** Reads '**Yes.**' as 'yes'. A reply that is neither yes nor no counts for neither side. */
const majority = majorityVote({ field: 'vote', candidates: ['yes', 'no'] });

export const creditsPerHour = 20;
const creditsOf = ({ spent }: { spent: number }) => creditsPerHour - spent;
const costOf = (document: string) => Math.ceil(document.length / 50_000);

function reviewerWith(model: Model) {
  const reviewer = defineAgent({
    name: 'reviewer',
    capabilities: ['review'],
    eager: true, // Saves commits. Remove it if an action has side effects outside of flow.step.
    state: { question: '', spent: 0 },
    queries: { credits: ({ state }) => creditsOf(state) },
    // These only read the state, so a reviewer answers even while it writes.
    answers: {
      summaries: ({ state }, documents: string[]) => ({ prices: documents.map(costOf), budget: creditsOf(state) }),
      async verdict({ state, flow }, { document, summary }: { document: string; summary: string }) {
        const prompt = `Document:\n${document}\n\nSummary:\n${summary}\n\n${state.question} Answer yes or no.`;
        const { text } = await generateText(durable(flow, { model, prompt, temperature: 0, maxOutputTokens: 20 }));
        const [vote] = text.trim().split(/(?<=[,.:;!*])\s|\s[-–]\s|[—\n]/); // A model may go on: 'Yes, because …'
        return { vote, reason: text };
      },
    },
    actions: {
      hire({ state }, question: string) {
        state.question = question;
      },
      // If this returns false or throws, the document goes to another reviewer.
      async award({ state, flow, send, key }, { lot: document, price }: Award): Promise<Draft | false> {
        if (price > creditsOf(state)) return false; // Other runs have spent them since the bid.
        const { value: temperature, id: ticket } = await flow.variable<number>('temperature').trial();
        const prompt = `Document:\n${document}\n\nSummarize the document in one sentence.`;
        const { text } = await generateText(durable(flow, { model, prompt, temperature, maxOutputTokens: 100 }));
        state.spent += price;
        send(reviewer, key).refill(price, { delayMs: 3_600_000 });
        return { summary: text, temperature, ticket };
      },
      refill({ state }, credits: number) {
        state.spent -= credits;
      },
    },
  });
  return reviewer;
}

async function review(flow: MeshFlow, documents: string[]) {
  const team = await flow.find({ capabilities: 'review' });
  const { awards, unawarded } = await flow.allocate<string, Draft>('summaries', {
    bidders: team,
    lots: documents,
    goal: 'lowestCost',
  });
  const reviews = await flow.map(awards, async ({ lot: document, index, agent, result }) => {
    const { summary, temperature, ticket } = result;
    const round = await flow.ask('verdict', { participants: team, question: { document, summary }, schema: verdict });
    // If too many models fail or give unreadable replies, there is no winner, and nothing to learn.
    const { winner, reason } = round.decide(majority);
    const accepted = winner === undefined ? undefined : winner === 'yes';
    if (accepted !== undefined) await flow.variable('temperature').rate(ticket, accepted ? 1 : 0);
    return { index, author: agent, summary, temperature, accepted, reason };
  });
  return { reviews, skipped: unawarded.map(({ index, reason }) => ({ index, reason })) };
}

export async function hostTeam(mesh: Mesh, provider: Model) {
  // All processes together ask the model at most this often.
  const model = wrapLanguageModel({ model: provider, middleware: shared(mesh, 'model', { perMinute: 120 }) });
  mesh.variables.float('temperature', { min: 0, max: 2, default: 0.7, learn: true });
  const reviewers = mesh.agents.host(reviewerWith(model));
  await Promise.all(Object.entries(questions).map(([key, question]) => reviewers.get(key).hire.start(question)));
  return { reviewers, review: mesh.workflows.define('review', review) };
}
