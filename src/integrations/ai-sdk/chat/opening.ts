/** What a turn is asked to do, and how that changes the history before the model answers. */
import { createHash } from 'node:crypto';
import { isToolUIPart, type UIMessage } from 'ai';
import { outdated } from './following.ts';
import { movedDown, type StoredMessage } from './stored-message.ts';

/** What a page says about a tool call. */
export type Reply = { readonly toolCallId: string } & (
  | {
      readonly state: 'approval-responded';
      readonly approval: { readonly id: string; readonly approved: boolean; readonly reason?: string | undefined };
    }
  | { readonly state: 'output-available'; readonly output?: unknown }
  | { readonly state: 'output-error'; readonly errorText: string }
);

export type Wish =
  /** The result of a sub-agent in the background is only added while an answer waits, because it must deny nothing. */
  | { readonly kind: 'ask'; readonly question: UIMessage; readonly isResult?: true }
  | { readonly kind: 'add'; readonly message: UIMessage }
  | { readonly kind: 'edit'; readonly messageId: string; readonly question: UIMessage }
  /** `messageId` is the last message that the page keeps. `question` is that message, in case it never arrived. */
  | {
      readonly kind: 'regenerate';
      readonly messageId: string;
      readonly question: UIMessage | undefined;
      readonly isLatest: boolean;
    }
  /** `steps` tells apart the calls of a provider that repeats their ids. With `isPartial`, other calls may go on waiting. */
  | {
      readonly kind: 'reply';
      readonly messageId: string;
      readonly steps: number;
      readonly replies: readonly Reply[];
      readonly isPartial?: true;
    };

/** `id` becomes the id of a new answer. `subject` is that of the client who asked. */
export type Turn = Wish & {
  readonly id: string;
  readonly subject?: string | undefined;
  /** The chat serves as a sub-agent, whose caller waits for the whole answer. */
  readonly isDelegated?: true;
};

/**
 * The action for the turns that only the library's own code makes. A host that lacks it leaves them for one that has it.
 * Its name is no identifier, so no action of an application has it.
 */
export const serverAction = 'server-turn';

/** The history keeps `at` messages, and then has `messages` and `answer`, if the model goes on with one. */
export interface Opening {
  readonly at: number;
  readonly messages: readonly StoredMessage[];
  readonly answer: StoredMessage | undefined;
}

export interface History {
  readonly length: number;
  slice(start: number, end?: number): readonly StoredMessage[] | Promise<readonly StoredMessage[]>;
}

type Part = UIMessage['parts'][number];

/** How far back a question is recognised as one that was sent twice. */
export const recentMessages = 20;

export const idFrom = (text: string): string => createHash('sha256').update(text).digest('hex').slice(0, 24);

export const stepsIn = (parts: readonly { readonly type: string }[]): number =>
  parts.filter(({ type }) => type === 'step-start').length;

export const questionOf = (wish: Wish): UIMessage | undefined => ('question' in wish ? wish.question : undefined);

export const serverMessage = (id: string, text: string, metadata: object = {}): UIMessage => ({
  id: `${id}-q`,
  role: 'user',
  metadata: { from: 'server', ...metadata },
  parts: [{ type: 'text', text }],
});

export const serverTurn = (id: string, text: string): Turn => ({ id, kind: 'ask', question: serverMessage(id, text) });

/** Returns how the turn begins, or why it is refused. A turn that the history has already is refused. */
export async function openingOf(history: History, turn: Turn): Promise<Opening | string> {
  const given = turn.kind === 'add' ? turn.message : questionOf(turn);
  const question = given && { ...given, ...(turn.subject !== undefined && { author: turn.subject }) };
  const isMeant = ({ id }: UIMessage): boolean => id === ('messageId' in turn ? turn.messageId : given?.id);
  // Outside of a turn the history may grow meanwhile.
  const { length } = history;
  let tail = await history.slice(Math.max(0, length - recentMessages), length);
  const last = tail.at(-1);
  if (turn.kind === 'reply') return last && isMeant(last) ? openingOfReply(last, length - 1, turn) : outdated;
  if ('messageId' in turn && !tail.some(isMeant)) tail = await history.slice(0, length);
  if (tail.some(({ id }) => id === turn.id)) return outdated;
  const answer: UIMessage = { id: turn.id, role: 'assistant', parts: [] };
  const found = tail.findLastIndex(isMeant);
  if (found < 0 && question !== undefined) {
    const waiting = last?.parts.some(isOpen) ? [last] : [];
    const at = length - waiting.length;
    if (turn.kind !== 'add' && !('isResult' in turn && waiting.length > 0))
      return { at, messages: [...waiting.map(closed), question], answer };
    // An answer that waits stays last, where `useChat` and the SDK's loop look for its calls.
    const moved = waiting.map((one) => movedDown(one, at, 1));
    return { at, messages: [{ ...question, isAdded: true }, ...moved], answer: undefined };
  }
  const meant = tail[found];
  if (meant === undefined || !('messageId' in turn)) return outdated;
  const at = length - tail.length + found;
  const isQuestion = meant.role === 'user';
  if (turn.kind === 'edit') return isQuestion && question ? { at, messages: [question], answer } : outdated;
  // A page may lack a question that it has not asked itself.
  const answerAt = at + (isQuestion ? 1 : 2);
  const later = length - 1 - answerAt;
  return (later < 0 && !meant.isAdded) || (turn.isLatest && later > 0)
    ? outdated
    : { at: answerAt, messages: [], answer };
}

function openingOfReply(last: StoredMessage, at: number, reply: Wish & { kind: 'reply' }): Opening | string {
  if (stepsIn(last.parts) !== reply.steps) return outdated;
  const parts = last.parts.map((part) => replied(part, reply.replies));
  if (parts.every((part, index) => part === last.parts[index])) return outdated;
  if (!parts.some(isOpen)) return { at, messages: [], answer: { ...last, parts } };
  if (reply.isPartial) return { at, messages: [{ ...last, parts }], answer: undefined };
  return 'Another tool call still waits for you. Answer all of them first.';
}

/** Returns how a turn that has failed begins again. `answer` is what it began with. */
export async function reopening(history: History, answer: StoredMessage): Promise<Opening> {
  const added: StoredMessage[] = [];
  for (let at = history.length - 1; ; at--) {
    const [message] = await history.slice(at, at + 1);
    if (message?.isAdded !== true) return { at, messages: added, answer: movedDown(answer, at, added.length) };
    added.unshift(message);
  }
}

/** A view of the history in which turns have begun. */
export class Opened implements History {
  readonly #history: History;
  /** How many messages of the history are left, and those that follow them. */
  #kept: number;
  readonly #added: StoredMessage[] = [];

  constructor(history: History) {
    this.#history = history;
    this.#kept = history.length;
  }

  get length(): number {
    return this.#kept + this.#added.length;
  }

  begin({ at, messages, answer }: Opening): void {
    this.#kept = Math.min(this.#kept, at);
    this.#added.splice(at - this.#kept, Infinity, ...messages, ...(answer === undefined ? [] : [answer]));
  }

  async slice(start: number, end = this.length): Promise<StoredMessage[]> {
    const kept = this.#kept;
    const from = start < 0 ? Math.max(0, this.length + start) : start;
    const added = this.#added.slice(Math.max(0, from - kept), Math.max(0, end - kept));
    return [...(from < kept ? await this.#history.slice(from, Math.min(kept, end)) : []), ...added];
  }
}

/** Whether the part waits for the page. In a stored answer, only a tool that the page runs can lack its output. */
export const isOpen = (part: Part): boolean =>
  isToolUIPart(part) &&
  (part.state === 'approval-requested' || (part.state === 'input-available' && part.providerExecuted !== true));

/** Takes only the decision or the output from the page. The tool and its input stay as the server has them. */
function replied(part: Part, replies: readonly Reply[]): Part {
  if (!isToolUIPart(part) || !isOpen(part)) return part;
  const reply = replies.find(({ toolCallId }) => toolCallId === part.toolCallId);
  if (reply === undefined) return part;
  if (reply.state !== 'approval-responded')
    return part.state === 'input-available' ? ({ ...part, ...reply } as Part) : part;
  if (reply.approval.id !== part.approval?.id) return part;
  return { ...part, state: reply.state, approval: { ...part.approval, ...reply.approval } } as Part;
}

const closed = (answer: StoredMessage): StoredMessage => ({ ...answer, parts: answer.parts.map(passedOver) });

/** A call that was approved has not run either, because it waited for the others. */
function passedOver(part: Part): Part {
  if (!isToolUIPart(part) || !(isOpen(part) || part.state === 'approval-responded')) return part;
  const reason = 'The chat went on without an answer to this call.';
  return part.state === 'approval-requested' || part.state === 'approval-responded'
    ? { ...part, state: 'output-denied', approval: { ...part.approval, approved: false, reason } }
    : ({ ...part, state: 'output-error', errorText: reason } as Part);
}
