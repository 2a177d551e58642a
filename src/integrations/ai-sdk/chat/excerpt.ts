/** Reads the end of the history that the prompts of a turn can have. */
import { isToolUIPart, type UIMessage } from 'ai';
import type { History } from './opening.ts';
import { type ChatMessage, type StoredMessage, withoutNote } from './stored-message.ts';
import type { Bounds, Window } from './window.ts';

type Part = UIMessage['parts'][number];

export interface Entry {
  readonly at: number;
  readonly message: ChatMessage;
  /** It is a question that got no answer, or the empty answer. */
  readonly isUnanswered: boolean;
}

export interface Excerpt extends Bounds {
  readonly question: ChatMessage;
  /** The messages before the turn's answer. */
  readonly entries: readonly Entry[];
  /** The window with which the turn begins. */
  readonly window: Window;
  /** Earlier steps of the same answer have left that window. */
  readonly isResumed: boolean;
}

const isAnswer = ({ role }: StoredMessage): boolean => role === 'assistant';
const endsTask = (message: StoredMessage): boolean => isAnswer(message) && message.prompt?.isSteered !== true;
const isQuestion = (message: StoredMessage): boolean => !isAnswer(message) && message.isAdded !== true;

/** The history ends before the turn's answer, which has `resume` if it goes on. */
export async function excerptOf(history: History, promptTurns: number, resume: Window | undefined): Promise<Excerpt> {
  const answerAt = history.length;
  const latest = await tailOf(history, 0, 0, isAnswer);
  const window = resume ?? (await windowOf(history, answerAt - latest.length - 1));
  // Without a question of its own, the turn answers the last message that was added.
  const asked = latest.findLastIndex(isQuestion);
  const questionAt = asked < 0 ? answerAt - 1 : answerAt - latest.length + asked;
  const all = await tailOf(history, window.from ?? 0, promptTurns, endsTask);
  const first = answerAt - all.length;
  const lastEnd = all.findLastIndex(endsTask);
  const task = all.findIndex((message, index) => index > lastEnd && isQuestion(message));
  return {
    question: withoutNote(latest.at(asked) as StoredMessage),
    entries: entriesOf(all, first),
    window,
    isResumed: resume !== undefined,
    taskAt: task < 0 ? questionAt : first + task,
    questionAt,
    answerAt,
  };
}

/** Returns the messages from `from` on, or only so many of the last that `count` of them are `counted`. */
async function tailOf(
  history: History,
  from: number,
  count: number,
  isCounted: (message: StoredMessage) => boolean,
): Promise<readonly StoredMessage[]> {
  let tail: readonly StoredMessage[] = [];
  for (let end = history.length; end > from; end = history.length - tail.length) {
    tail = [...(await history.slice(Math.max(from, end - 2 * (count + 1) - tail.length), end)), ...tail];
    const before = tail.flatMap((message, index) => (isCounted(message) ? index : [])).at(-count - 1);
    if (before !== undefined) return tail.slice(before + 1);
  }
  return tail;
}

/** Returns the window that the answer at this position has left. */
async function windowOf(history: History, at: number): Promise<Window> {
  const noteAt = async (index = -1) => (index < 0 ? undefined : (await history.slice(index, index + 1))[0]?.prompt);
  const { isRefused: _isRefused, isSteered: _isSteered, ...window } = (await noteAt(at)) ?? {};
  const summary = window.summary ?? (await noteAt(window.summaryAt))?.summary;
  return summary === undefined ? window : { ...window, summary };
}

function entriesOf(all: readonly StoredMessage[], first: number): Entry[] {
  const entries: (Entry | undefined)[] = [];
  let asked: number | undefined;
  for (const [index, message] of all.entries()) {
    const at = first + index;
    if (!isAnswer(message)) {
      entries.push({ at, message, isUnanswered: false });
      if (isQuestion(message)) asked = index;
      continue;
    }
    const kept = message.prompt?.isRefused ? withoutRefused(message) : message;
    const isUnanswered = endsTask(message) && message.parts.every(({ type }) => type === 'step-start');
    entries.push(kept && { at, message: kept, isUnanswered });
    if (asked !== undefined) entries[asked] = kept && { ...(entries[asked] as Entry), isUnanswered };
    asked = undefined;
  }
  return entries.filter((entry) => entry !== undefined);
}

/** The model must know of the calls that it has made, or it would make them again. Only their last outputs were new. */
function withoutRefused(answer: StoredMessage): StoredMessage | undefined {
  const kept = answer.parts.slice(0, answer.parts.findLastIndex(isToolUIPart) + 1);
  const step = kept.findLastIndex(({ type }) => type === 'step-start');
  const parts = kept.map((part, index) => (index > step ? withoutOutput(part) : part));
  return parts.length === 0 ? undefined : { ...answer, parts };
}

/** As an error, the text does not pass the tool's `toModelOutput`. */
export function withoutOutput(part: Part): Part {
  if (!isToolUIPart(part) || part.state !== 'output-available') return part;
  const { output: _output, ...call } = part;
  return { ...call, state: 'output-error', errorText: 'The call succeeded, but its output cannot be shown.' } as Part;
}
