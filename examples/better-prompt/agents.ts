import { defineAgent, isQuorateError, type Mesh, type Variable } from 'quorate';

export type Model = (prompt: string, message: string, signal: AbortSignal) => Promise<string>;

interface Answer {
  readonly ticket: string;
  readonly choice: string;
  readonly question: string;
  readonly text: string;
}

export const firstPrompt = 'Answer the question.';
export const rewriting = 'Users disliked the answers below. Rewrite the prompt that led to them. Reply with only that.';
/** A new prompt gets exactly this share of the trials, until its verdict. */
const share = 0.2;
/** A rewrite needs this many poorly rated answers. */
const examples = 10;
/** A new prompt that has no verdict after this many checks is retired. */
const mostChecks = 14 * 24;

export const definePrompt = (mesh: Mesh): Variable<string> =>
  mesh.variables.choice('prompt', { choices: ['first'], default: 'first', learn: true, extensible: true });

/** Keeps the latest poorly rated answers. It is apart from the coach, who may wait for a person for days. */
export const complaints = defineAgent({
  name: 'complaints',
  state: { answers: [] as Answer[] },
  actions: {
    add({ state }, answer: Answer) {
      state.answers = [...state.answers.filter(({ ticket }) => ticket !== answer.ticket), answer].slice(-5 * examples);
    },
    /** Returns none until there are enough. */
    take({ state }, choice: string) {
      const found = state.answers.filter((answer) => answer.choice === choice).slice(-examples);
      if (found.length < examples) return [];
      state.answers = [];
      return found.map(({ question, text }) => ({ question, text }));
    },
  },
});

/** One agent for each user. */
export const assistantWith = (model: Model) =>
  defineAgent({
    name: 'assistant',
    state: { last: null as Answer | null },
    clients: ['ask', 'rate'],
    actions: {
      async ask({ key, state, flow }, question: string) {
        const trial = await flow.variable<string>('prompt').trial({ user: key, previous: state.last?.ticket ?? null });
        const text = await flow.step('answer', ({ signal }) => model(trial.content ?? firstPrompt, question, signal));
        state.last = { ticket: trial.id, choice: trial.value, question, text };
        return text;
      },
      async rate({ state, flow }, isGood: boolean) {
        if (state.last === null) throw new Error('There is no answer to rate. Ask first.');
        await flow.variable('prompt').rate(state.last.ticket, isGood ? 1 : 0);
        if (!isGood) await flow.send(complaints, 'prompt').add(state.last);
      },
    },
  });

/** After `begin`, it tries one new prompt at a time: an alarm skips its ticks until its last call has ended. */
export const coachWith = (model: Model, everyMs = 3_600_000) =>
  defineAgent({
    name: 'coach',
    state: { verdicts: [] as string[] },
    actions: {
      begin: ({ alarms }) => alarms.set('improve', { everyMs }),
      async improve({ state, flow }) {
        const prompt = flow.variable<string>('prompt');
        const incumbent = await prompt.get();
        const disliked = await flow.call(complaints, 'prompt').take(incumbent);
        if (disliked.length === 0) return;

        const evidence = JSON.stringify({ prompt: (await prompt.content(incumbent)) ?? firstPrompt, disliked });
        const content = await flow.step('rewrite', ({ signal }) => model(rewriting, evidence, signal));
        // Users wrote the questions that the model has read, so a person checks what it made of them.
        try {
          await flow.approve('prompt', `Try this prompt on ${100 * share} % of the users?\n\n${content}`);
        } catch (error) {
          if (isQuorateError(error, 'NOT_PERMITTED')) return;
          throw error;
        }

        const challenger = new Date(flow.beganAt).toISOString();
        await prompt.add(challenger, { content, cap: share, floor: share });
        const judge = () => prompt.verdict({ among: [incumbent, challenger] });
        let verdict = await judge();
        for (let check = 0; verdict.is === 'unknown' && !verdict.excluded && check < mostChecks; check++) {
          await flow.sleep(everyMs);
          verdict = await judge();
        }
        const hasWon = verdict.is === 'better' && verdict.value === challenger;
        if (hasWon) await prompt.add(challenger, { cap: 1, floor: 0 });
        await prompt.retire(hasWon ? incumbent : challenger, { reason: verdict.summary });
        state.verdicts = [...state.verdicts.slice(-99), verdict.summary];
      },
    },
    queries: { verdicts: ({ state }) => state.verdicts },
  });
