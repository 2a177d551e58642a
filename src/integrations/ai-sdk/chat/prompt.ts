/** Makes the prompts of one turn from the history, the steps so far and a window (`window.ts`). */
import { convertToModelMessages, isToolUIPart, type ModelMessage, type ToolSet, type UIMessage } from 'ai';
import { guessTokens } from '../token-count.ts';
import { type Entry, type Excerpt, withoutOutput } from './excerpt.ts';
import { type FileSource, isReference, withDataUrls } from './file-references.ts';
import { stepsIn } from './opening.ts';
import { type Edit, outputIn, type Round, type TurnRecord } from './record.ts';
import type { ChatMessage, Note, StoredMessage } from './stored-message.ts';
import { compacted, hasMessage, isBefore, type Piece, shortened, type Window } from './window.ts';

type Part = UIMessage['parts'][number];

export interface PromptParts {
  readonly excerpt: Excerpt;
  /** The answer with which the turn begins. */
  readonly before: UIMessage;
  readonly promptAuthors?: boolean | undefined;
  readonly streams: FileSource;
  readonly report: (error: unknown) => void;
}

/** How a turn has ended, as far as later prompts depend on it. */
export interface Verdict {
  readonly isRefused: boolean;
  readonly isSteered: boolean;
  /** The summary that `afterTurn` has given. */
  readonly summary: string | undefined;
}

const leftOut = '[Earlier steps of your work are left out here.]';
const outputLeftOut = '[This output is left out, to make room.]';

export class Prompt {
  readonly question: ChatMessage;
  readonly #parts: PromptParts;
  /** Sizes are needed only after a refusal. */
  #pieces: Piece[] | undefined;
  readonly #sizes = new Map<Round, Pick<Piece, 'size' | 'outputSize'>>();

  constructor(parts: PromptParts) {
    this.#parts = parts;
    this.question = parts.excerpt.question;
  }

  /** Returns the window after some of the record's edits. */
  windowAfter({ rounds }: TurnRecord, edits: readonly Edit[]): Window {
    return edits.reduce((window, edit) => this.#edited(window, edit, rounds) ?? window, this.#parts.excerpt.window);
  }

  /** Whether the latest refusal has left no shorter prompt to try. */
  isExhausted(record: TurnRecord): boolean {
    const last = record.edits.at(-1);
    const window = this.windowAfter(record, record.edits.slice(0, -1));
    return last !== undefined && this.#edited(window, last, record.rounds) === undefined;
  }

  #edited(window: Window, { round, summary }: Edit, rounds: readonly Round[]): Window | undefined {
    const { excerpt, before } = this.#parts;
    const first = stepsIn(before.parts);
    if (summary !== undefined) return compacted(excerpt, first + round, summary);
    const at = excerpt.answerAt;
    this.#pieces ??= [...excerpt.entries, { at, message: before, isUnanswered: false }].flatMap(piecesOf);
    const own = rounds.slice(1, round + 1).map((one, index) => {
      const sizes = this.#sizes.getOrInsertComputed(one, () => sizesOf(one));
      return { at, step: first + index, isUnanswered: false, hasFiles: false, ...sizes };
    });
    const [approved] = rounds as [Round];
    const earlier = this.#pieces.map((piece) =>
      piece.at === at && piece.step === first - 1
        ? { ...piece, outputSize: piece.outputSize + sizesOf(approved).outputSize }
        : piece,
    );
    return shortened(window, [...earlier, ...own], excerpt);
  }

  /** `later` has the messages that complete the last step of `answer`, and then those of each further step. */
  async messages(
    window: Window,
    answer: UIMessage,
    tools: ToolSet,
    later: readonly (readonly ModelMessage[])[] = [],
  ): Promise<ModelMessage[]> {
    const { entries, answerAt } = this.#parts.excerpt;
    const { summary, summaryAt = 0, stepsFrom, outputsFrom } = window;
    const messages: ModelMessage[] = [];
    const text = summary === undefined ? stepsFrom && leftOut : `A summary of our conversation so far:\n\n${summary}`;
    // The text stands where steps are missing, so that the model goes on from there, and not from its question.
    const textAt = stepsFrom === undefined ? 0 : summary === undefined ? stepsFrom[0] : summaryAt;
    let isDue = text !== undefined;
    for (const entry of [...entries, { at: answerAt, message: answer, isUnanswered: false }]) {
      if (!hasMessage(window, entry.at, entry.isUnanswered)) continue;
      if (isDue && entry.at >= textAt) {
        messages.push({ role: 'user', content: text as string });
        isDue = false;
      }
      messages.push(...(await this.#within(window, entry, tools)));
    }
    const first = stepsIn(answer.parts) - 1;
    for (const [index, ofStep] of later.entries()) {
      if (isBefore(answerAt, first + index, stepsFrom)) continue;
      messages.push(...(isBefore(answerAt, first + index, outputsFrom) ? ofStep.map(withoutOutputs) : ofStep));
    }
    return messages;
  }

  async #within(window: Window, { at, message }: Entry, tools: ToolSet): Promise<ModelMessage[]> {
    const { role, author } = message;
    const parts = at < (window.filesFrom ?? 0) ? message.parts.map(withoutFile) : message.parts;
    if (role === 'user') {
      const name: Part[] = this.#parts.promptAuthors && author ? [{ type: 'text', text: `[${author}]` }] : [];
      return this.#converted(role, [...name, ...parts], tools);
    }
    const { old = [], recent = [] } = Object.groupBy(stepsOf(parts), (_, step) => {
      if (isBefore(at, step, window.stepsFrom)) return 'gone';
      return isBefore(at, step, window.outputsFrom) ? 'old' : 'recent';
    });
    const shortened = old.length === 0 ? [] : await this.#converted(role, old.flat(), {});
    return [...shortened.map(withoutOutputs), ...(await this.#converted(role, recent.flat(), tools))];
  }

  async #converted(role: UIMessage['role'], given: readonly Part[], tools: ToolSet): Promise<ModelMessage[]> {
    const loaded = await withDataUrls(this.#parts.streams, given);
    const parts = loaded.map((part) => (part.type === 'file' && isReference(part.url) ? withoutFile(part) : part));
    const options = { ignoreIncompleteToolCalls: true };
    try {
      return await convertToModelMessages([{ role, parts }], { ...options, tools });
    } catch (error) {
      // Today's `toModelOutput` may not understand the output of an earlier version of its tool.
      this.#parts.report(error);
      return convertToModelMessages([{ role, parts: parts.map(withoutOutput).map(withoutFile) }], options);
    }
  }

  /** Returns what the answer must note for later turns, and for going on with it. */
  notes(record: TurnRecord, { isRefused, isSteered, summary }: Verdict): Pick<StoredMessage, 'prompt' | 'resume'> {
    const { answerAt, isResumed } = this.#parts.excerpt;
    const edits = record.acceptedEdits;
    const window = this.windowAfter(record, edits);
    const { summary: _summary, ...withoutText } = window;
    const usual: Note = { ...(window.summaryAt === answerAt ? window : withoutText), ...(isRefused && { isRefused }) };
    const prompt: Note = {
      ...(summary === undefined ? usual : { from: answerAt + 1, summaryAt: answerAt, summary }),
      ...(isSteered && { isSteered }),
    };
    return {
      ...(Object.keys(prompt).length > 0 && { prompt }),
      ...((isResumed || edits.length > 0) && { resume: window }),
    };
  }
}

/** Splits the parts of an answer. Those before its first step count as a part of that. */
export function stepsOf(parts: readonly Part[]): Part[][] {
  const steps: Part[][] = [];
  let hasBegun = false;
  for (const part of parts) {
    if (steps.length === 0 || (part.type === 'step-start' && hasBegun)) steps.push([]);
    hasBegun ||= part.type === 'step-start';
    steps.at(-1)?.push(part);
  }
  return steps;
}

function piecesOf({ at, message: { role, parts }, isUnanswered }: Entry): Piece[] {
  return (role === 'user' ? [parts] : stepsOf(parts)).map((own, step) => {
    const outputs = own.filter(isToolUIPart).map((part) => (part.providerExecuted ? undefined : part.output));
    const outputSize = guessTokens(outputs);
    const hasFiles = own.some(({ type }) => type === 'file');
    const size = guessTokens(own) - outputSize;
    return { at, step: role === 'user' ? undefined : step, isUnanswered, hasFiles, size, outputSize };
  });
}

const sizesOf = ({ answer, calls }: Round): Pick<Piece, 'size' | 'outputSize'> => ({
  size: guessTokens(answer?.parts),
  outputSize: guessTokens(calls.map(outputIn)),
});

const withoutFile = (part: Part): Part =>
  part.type === 'file' ? { type: 'text', text: `[A file is left out: ${part.filename ?? part.mediaType}]` } : part;

/** The model must know which of its calls have failed or were denied, so those keep their results. */
function withoutOutputs(message: ModelMessage): ModelMessage {
  if (message.role !== 'tool') return message;
  const content = message.content.map((part) =>
    part.type === 'tool-result' && ['text', 'json', 'content'].includes(part.output.type)
      ? { ...part, output: { type: 'text' as const, value: outputLeftOut } }
      : part,
  );
  return { ...message, content };
}
