/** The code that the hosts run: a chat, its hooks in several releases, and its sub-agents. */
import { generateText, isStepCount, type ToolSet, tool } from 'ai';
import * as z from 'zod';
import { type ChatOptions, defineChat, durable, subAgent } from '../../../../src/ai-sdk.ts';
import { type ActionContext, defineAgent } from '../../../../src/index.ts';
import type { Sim } from '../../../integrations/ai-sdk/page.ts';
import type { Life, Pick, Provider } from './provider.ts';

export const managersQuestion = 'For the manager only';

/** A fault that the checker must find. */
export type Planted = 'summary outside of a step' | 'no steering' | 'manager unprotected';

export interface Plan {
  readonly steps: number;
  readonly overlap: ChatOptions['overlap'];
  /** Nothing ends the turn before its last step: no message, no approval of its own, and no result. */
  readonly isSingle: boolean;
  readonly planted: Planted | undefined;
}

/** What a deploy changes. */
export interface Release {
  readonly compactsAbove: number;
  /** The names of further steps of the hook. */
  readonly audits: readonly string[];
  readonly hasAfterTurn: boolean;
}

interface Parts {
  readonly sim: Sim;
  readonly pick: Pick;
  readonly provider: Provider;
  readonly plan: Plan;
}

const inputSchema = z.object({ topic: z.string() });
const key = (_: unknown, { toolCallId }: { toolCallId: string }) => toolCallId;

/** Both kinds ask under the same name, and only the cleaner's question is the user's. */
const billing = defineAgent({
  name: 'billing',
  actions: { charge: async ({ flow }) => (await flow.approve('delete', managersQuestion)).approved },
});

function cleanerOf({ sim, pick }: Parts) {
  return defineAgent({
    name: 'cleaner',
    actions: {
      async clean({ flow, key }, input: { topic: string }): Promise<string> {
        const next = await flow.step('look', async () => {
          await sim.advance(pick(10, 400, 1_500));
          return pick('deeper', 'deeper', 'user', 'manager', 'done');
        });
        if (next === 'deeper') await flow.call<{ clean(input: object): string }>('cleaner', `${key}+`).clean(input);
        if (next === 'user') await flow.approve('delete', 'Delete the folder?');
        if (next === 'manager') await flow.call(billing, key).charge();
        return 'clean';
      },
    },
  });
}

function toolsAt({ pick, plan }: Parts, step: number): string[] {
  if (step >= plan.steps) return [];
  const rare = () => (plan.isSingle ? pick('clean', 'ask') : pick('clean', 'ask', 'book', 'scout'));
  return Array.from({ length: pick(1, 1, 1, 2) }, () => (pick(...'abcdefgh') === 'a' ? rare() : 'work'));
}

export function applicationOf(parts: Parts, release: Release, life: Life) {
  const { sim, pick, provider, plan } = parts;
  const cleaner = cleanerOf(parts);
  const work = tool({
    inputSchema,
    async execute(_, { toolCallId }) {
      provider.onTool(toolCallId);
      await sim.advance(pick(1, 1, 100, 700));
      if (pick(...'abcdefghijkl') === 'a') throw new Error('The file is missing.');
      return toolCallId.padEnd(pick(0, 0, 0, 300, 2_500), '.');
    },
  });
  const askUser = {
    cleaner: ['delete'],
    helper: ['book'],
    ...(plan.planted === 'manager unprotected' && { billing: ['delete'] }),
  };
  const clean = subAgent(cleaner, 'clean', { key, inputSchema, askUser, showProgress: true });
  const toolApproval = { book: 'user-approval' } as const;
  const helper = defineChat({
    name: 'helper',
    settings: (context) => ({
      model: provider.model(life, context.key, (step) => (step < 3 ? [pick('work', 'book', 'clean')] : [])),
      tools: { work, book: work, clean },
      toolApproval,
    }),
  });
  const tools: ToolSet = {
    work,
    book: work,
    clean,
    ask: subAgent(helper, 'send', { key, inputSchema, askUser }),
    scout: subAgent(cleaner, 'clean', { key, inputSchema, askUser, background: true }),
  };
  const afterTurn = ({ flow }: ActionContext<{ counted: string[] }>) => flow.step('bill', () => sim.advance(1_500));
  const chat = defineChat({
    name: 'chat',
    overlap: plan.planted === 'no steering' ? 'queue' : plan.overlap,
    state: { counted: [] as string[] },
    queries: { counted: ({ state }) => state.counted },
    settings: (context) => ({
      model: provider.model(life, context.key, (step) => toolsAt(parts, step)),
      tools,
      toolApproval,
      stopWhen: isStepCount(1_000),
    }),
    async beforeStep({ flow, state }, step) {
      state.counted.push(...step.toolResults.map(({ toolCallId }) => toolCallId));
      if (step.stepNumber % 5 === 0) for (const name of release.audits) await flow.step(name, () => sim.advance(50));
      if (step.contextTokens <= release.compactsAbove) return;
      const model = provider.summarizer(life, `${step.id} ${step.stepNumber}`);
      const call = { model, messages: await step.messages() };
      const isOutside = plan.planted === 'summary outside of a step';
      step.compact((await generateText(isOutside ? call : durable(flow, call))).text);
    },
    ...(release.hasAfterTurn && { afterTurn }),
  });
  return { chat, all: [chat, helper, cleaner, billing] };
}
