/**
 * A model that knows only its prompt. Each answer begins with a mark such as `#17/12`: the 17th request to the provider,
 * and the 12th step of the work. So a prompt tells how far the work has come, and a history which answers it has kept.
 */
import type { LanguageModelV4CallOptions, LanguageModelV4Prompt } from '@ai-sdk/provider';
import { MockLanguageModelV4 } from 'ai/test';
import { refused } from '../../../integrations/ai-sdk/chat-world.ts';
import type { Sim } from '../../../integrations/ai-sdk/page.ts';
import { type Answer, partsOf, says, scripted } from '../../../integrations/ai-sdk/scripted.ts';

export type Pick = <const T>(...choices: T[]) => T;

/** One process, from its start to its end. */
export interface Life {
  crashedAt: number;
}

export interface ModelCall {
  readonly serial: number;
  /** The key of the chat, or for a summary its turn and step. */
  readonly of: string;
  readonly life: Life;
  readonly begunAt: number;
  readonly prompt: LanguageModelV4Prompt;
  /** The task and the messages that the prompt has, themselves or in a summary. */
  readonly heard: readonly string[];
  /** The latest answer that the prompt tells of. */
  readonly last: { readonly serial: number; readonly step: number };
  answeredAt?: number;
  hasToolBegun?: true;
}

export const task = 'task0';
/** A crash this soon after an answer may come before the answer is stored. Milliseconds. */
const storingMs = 100;

export const isFinished = ({ answeredAt = Infinity, life, hasToolBegun }: ModelCall): boolean =>
  hasToolBegun ?? answeredAt + storingMs < life.crashedAt;

export class Provider {
  /** The requests that were accepted. */
  readonly calls: ModelCall[] = [];
  readonly summaries: ModelCall[] = [];
  refusals = 0;
  readonly #sim: Sim;
  readonly #pick: Pick;
  /** In characters of JSON. */
  readonly #contextWindow: number;

  constructor(sim: Sim, pick: Pick, contextWindow: number) {
    this.#sim = sim;
    this.#pick = pick;
    this.#contextWindow = contextWindow;
  }

  /** `toolsAt` names the tools to call in a step. */
  model(life: Life, chat: string, toolsAt: (step: number) => readonly string[]) {
    const doStream = async ({ prompt, abortSignal }: LanguageModelV4CallOptions) => {
      if (JSON.stringify(prompt).length > this.#contextWindow) {
        this.refusals += 1;
        throw refused(400);
      }
      const call = this.#begin(this.calls, life, chat, prompt);
      const step = call.last.step + 1;
      const input = JSON.stringify({ topic: task });
      const tools = toolsAt(step).map(
        (toolName, at) => ({ type: 'tool-call', toolName, toolCallId: `c${call.serial}-${at}`, input }) as const,
      );
      const answer = [...says(`#${call.serial}/${step} Next.`), ...tools];
      return { stream: ReadableStream.from(this.#stream(call, answer, abortSignal)) };
    };
    return new MockLanguageModelV4({ doStream });
  }

  summarizer(life: Life, of: string) {
    const model = scripted(() => []);
    const { doGenerate } = model;
    model.doGenerate = async (options) => {
      const call = this.#begin(this.summaries, life, of, options.prompt);
      await this.#sim.advance(this.#pick(100, 1_500));
      if (!options.abortSignal?.aborted) call.answeredAt = this.#sim.now;
      const content = [...says(`${call.heard.join(' ')} #${call.last.serial}/${call.last.step}`)];
      return { ...(await doGenerate(options)), content, request: {}, response: {} };
    };
    return model;
  }

  /** A tool begins only once the answer that calls it is stored. */
  onTool(toolCallId: string): void {
    this.calls[Number.parseInt(toolCallId.slice(1), 10) - 1]!.hasToolBegun = true;
  }

  #begin(all: ModelCall[], life: Life, of: string, prompt: LanguageModelV4Prompt): ModelCall {
    const texts = (roles: RegExp) =>
      prompt
        .flatMap(({ role, content }) => (roles.test(role) && typeof content !== 'string' ? [...content] : []))
        .flatMap((part) => (part.type === 'text' ? part.text : []))
        .join(' ');
    const marks = [...texts(/./).matchAll(/#(\d+)\/(\d+)/g)].map(([, serial, step]) => [Number(serial), Number(step)]);
    const [serial = 0, step = 0] = marks.sort(([one = 0], [other = 0]) => one - other).at(-1) ?? [];
    const heard = [...new Set(texts(/user/).match(/\b(task|hint|note)\d+|\bc\d+-\d/g))];
    const call = { serial: all.length + 1, of, life, begunAt: this.#sim.now, prompt, heard, last: { serial, step } };
    all.push(call);
    return call;
  }

  async *#stream(call: ModelCall, answer: Answer, signal: AbortSignal | undefined) {
    for (const part of partsOf(answer)) {
      if (part.type === 'text-end') await this.#sim.advance(this.#pick(20, 20, 150, 600));
      if (part.type !== 'finish') yield part;
      else if (!signal?.aborted) {
        call.answeredAt = this.#sim.now;
        const total = Math.ceil(JSON.stringify(call.prompt).length / 4);
        yield { ...part, usage: { ...part.usage, inputTokens: { ...part.usage.inputTokens, total } } };
      }
    }
  }
}
