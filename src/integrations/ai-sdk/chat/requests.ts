/** Reads the POST of `useChat`. Only its last message counts, and of that only what a user may say. */
import type { UIMessage } from 'ai';
import * as v from 'valibot';
import { attempt } from '../../../base/catching.ts';
import { fieldOf } from '../../../base/thrown-fields.ts';
import { isReference } from './file-references.ts';
import type { Refusal } from './following.ts';
import { idFrom, questionOf, stepsIn, type Turn, type Wish } from './opening.ts';

/** By default a page sends its whole history. */
const maxBodyBytes = 64 * 1024 * 1024;

/**
 * A message that a page sends to a chat, as JSON with its files (`maxMessageBytes`). More is refused with status 413.
 * @limit Clients and HTTP
 */
export const maxBytesWithFiles = 32 * 1024 * 1024;
/** Without `maxMessageBytes`, this bounds what stays in the history, and so in every view of it. */
const maxBytesWithoutFiles = 4 * 1024 * 1024;
/**
 * Files in one message to a chat. More are refused with status 400.
 * @limit Clients and HTTP
 */
const maxFiles = 1_000;

const id = v.pipe(v.string(), v.minLength(1), v.maxLength(256));
const body = v.object({
  messages: v.optional(v.custom<unknown[]>(Array.isArray)),
  message: v.optional(v.unknown()),
  trigger: v.optional(v.picklist(['submit-message', 'regenerate-message'])),
  messageId: v.nullish(id),
});
// A link or a provider's reference would be read with the server's rights, in every later turn.
const dataUrl = v.pipe(
  v.string(),
  v.check((url) => /^data:[^,]*;base64,/.test(url) || isReference(url), 'must be a data URL'),
);
const userPart = v.variant('type', [
  v.object({ type: v.literal('text'), text: v.string() }),
  v.object({ type: v.literal('file'), mediaType: id, filename: v.optional(v.string()), url: dataUrl }),
]);
const message = v.variant('role', [
  v.object({
    id,
    role: v.literal('user'),
    metadata: v.optional(v.pipe(v.unknown(), v.transform(unmarked))),
    parts: v.pipe(
      v.array(userPart),
      v.filterItems((part) => part.type !== 'text' || part.text.trim() !== ''),
      v.minLength(1, 'must have text or a file'),
      v.check((parts) => parts.filter(({ type }) => type === 'file').length <= maxFiles, 'has too many files'),
    ),
  }),
  v.object({ id, role: v.literal('assistant'), parts: v.array(v.looseObject({ type: v.string() })) }),
]);
const toolCallId = v.string();
const reply = v.variant('state', [
  v.object({
    toolCallId,
    state: v.literal('approval-responded'),
    approval: v.object({ id: v.string(), approved: v.boolean(), reason: v.optional(v.string()) }),
  }),
  v.object({ toolCallId, state: v.literal('output-available'), output: v.optional(v.unknown(), null) }),
  v.object({ toolCallId, state: v.literal('output-error'), errorText: v.string() }),
]);

export const decisionArguments = {
  id,
  approved: v.boolean('must be true or false'),
  reason: v.optional(v.pipe(v.string('must be text'), v.maxLength(16_384))),
};
const decisionBody = v.object({ approval: v.object(decisionArguments) });
export type Decision = v.InferOutput<typeof decisionBody>['approval'];

/** `useChat` shows the text as the message of its error. */
export const refusal = (status: number, text: string, headers: Record<string, string> = {}): Response =>
  new Response(status === 204 ? null : text, { status, headers });

export async function bodyOf(request: Request): Promise<string | Response> {
  // A form on another site can post plain text with the user's cookies, but not JSON.
  if (request.headers.has('origin') && !/^application\/json\b/i.test(request.headers.get('content-type') ?? '')) {
    return refusal(415, 'The content type must be application/json.');
  }
  const pieces: Uint8Array[] = [];
  let bytes = 0;
  for await (const piece of request.body ?? []) {
    bytes += piece.length;
    if (bytes > maxBodyBytes) return refusal(413, 'The request is too large. Send only the last message.');
    pieces.push(piece);
  }
  return Buffer.concat(pieces).toString();
}

/** The only way from the words of a page to a turn, or to a decision. A request that is sent again has the same `key`. */
export function turnOf(json: string, key: string, maxMessageBytes: number | undefined): Turn | Decision | Refusal {
  const parsed: unknown = attempt(() => JSON.parse(json), SyntaxError);
  if (isDecision(parsed)) {
    const decision = v.safeParse(decisionBody, parsed);
    if (decision.success) return decision.output.approval;
    return {
      status: 400,
      refused: '`approval` must have the `id` of an approval and `approved`, and may have a `reason`.',
    };
  }
  const wish = wishIn(parsed);
  if (typeof wish === 'string') return { status: 400, refused: wish };
  const text = attempt(() => JSON.stringify(wish), RangeError);
  const maxBytes = maxMessageBytes ?? Math.min(maxBytesWithFiles, maxBytesWithoutFiles + bytesOfFiles(wish));
  if (text === undefined || Buffer.byteLength(text) > maxBytes) {
    return { status: 413, refused: `The message is too large. It may have ${maxBytes} bytes.` };
  }
  // A question or an approval that is sent twice is one turn. To regenerate twice is to want two answers.
  return { ...wish, id: idFrom(wish.kind === 'ask' || wish.kind === 'reply' ? text : text + key) };
}

/** `useChat` may send any further field with its messages. */
const isDecision = (json: unknown): boolean =>
  fieldOf(json, 'approval') !== undefined && (fieldOf(json, 'message') ?? fieldOf(json, 'messages')) === undefined;

export const bytesOfFiles = (wish: Wish): number =>
  (questionOf(wish)?.parts ?? []).reduce((sum, part) => sum + (part.type === 'file' ? part.url.length : 0), 0);

/** Leaves out the history that a valid request has brought along. */
export function withoutHistory(json: string): string {
  const { messages, message, trigger, messageId } = v.parse(body, JSON.parse(json));
  return JSON.stringify({ message: message ?? messages?.at(-1), trigger, messageId });
}

/** Only `serverTurn` may say that a message is from the server. */
function unmarked(metadata: unknown): unknown {
  if (!v.is(v.object({ from: v.literal('server') }), metadata)) return metadata;
  const { from: _from, ...rest } = metadata;
  return rest;
}

/** Returns what the page wants, or what is wrong with its request. */
export function wishIn(json: unknown): Wish | string {
  if (!v.is(body, json)) return 'The body must be the JSON that useChat sends, with `messages` or `message`.';
  const parsed = v.safeParse(message, json.message ?? json.messages?.at(-1), { abortEarly: true });
  if (!parsed.success) {
    const [issue] = parsed.issues;
    return `The last message is not valid: ${v.getDotPath(issue) ?? 'message'}: ${issue.message.slice(0, 200)}.`;
  }
  const last = parsed.output;
  const question = last.role === 'user' ? (last as UIMessage) : undefined;
  const messageId = json.messageId ?? undefined;
  if (json.trigger === 'regenerate-message') {
    return { kind: 'regenerate', messageId: last.id, question, isLatest: messageId === undefined };
  }
  if (question !== undefined)
    return messageId === undefined ? { kind: 'ask', question } : { kind: 'edit', messageId, question };
  const step = last.parts.slice(last.parts.findLastIndex(({ type }) => type === 'step-start') + 1);
  const replies = step.flatMap((part) => (v.is(reply, part) ? [v.parse(reply, part)] : []));
  if (replies.length === 0) return "The last message must be the user's, or answer a tool call.";
  return { kind: 'reply', messageId: last.id, steps: stepsIn(last.parts), replies };
}
