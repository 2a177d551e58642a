/** What a site runs: a writer that bids for stories, and drafts headlines with the site's model. */
import { type Award, defineAgent, type Mesh, type Variable } from 'quorate';
import type { Model } from './model.ts';

export interface Draft {
  readonly text: string;
  /** The id of the trial that chose the prompt. */
  readonly ticket: string;
}

const prompts = {
  playful: 'Write a funny, poetic headline for this story.',
  teasing: 'Ask a question that makes people curious about this story.',
  plain: 'Shorten this sentence.',
};
type Style = keyof typeof prompts;

/** The office and the sites define the variable alike. */
export function defineStyle(mesh: Mesh): Variable<Style> {
  return mesh.variables.choice('style', { choices: ['playful', 'teasing', 'plain'], default: 'playful', learn: true });
}

export function hostWriter(mesh: Mesh, model: Model): void {
  const writer = defineAgent({
    name: 'writer',
    home: 'byKey',
    state: { written: 0 },
    answers: {
      // The writer that has done the least is the cheapest.
      drafts: ({ state }) => ({ price: state.written, capacity: 2 }),
    },
    actions: {
      async award({ state, flow }, { lot: story }: Award<string>): Promise<Draft> {
        const trial = await flow.variable<Style>('style').trial();
        const prompt = `${prompts[trial.value]}\n\n${story}`;
        const text = await flow.step('write', ({ signal }) => model(prompt, signal), { retries: 2, timeoutMs: 30_000 });
        state.written += 1;
        return { text, ticket: trial.id };
      },
    },
  });
  defineStyle(mesh);
  mesh.agents.host(writer);
}
