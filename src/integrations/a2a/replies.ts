/** Translates between the parts of A2A and the values that agents take and return. */
import type { JsonSchema } from '../../index.ts';
import type { Output, PartJson, State } from './task-state.ts';

/** A part of a message or an artifact: text, data, the bytes of a file, or the address of one. */
export type A2aPart = (
  | { readonly text: string }
  | { readonly data: unknown }
  | { readonly raw: Uint8Array }
  | { readonly url: string }
) & { readonly filename?: string; readonly mediaType?: string; readonly metadata?: Record<string, unknown> };

export interface ArtifactOptions {
  /** An artifact replaces an earlier one with the same id. Default: a new id. */
  readonly artifactId?: string;
  readonly name?: string;
  readonly description?: string;
  readonly metadata?: Record<string, unknown>;
  /** Adds to the artifact with this id. Default false. */
  readonly append?: boolean;
  /** Whether the artifact is complete. Default: true, unless `append` is set. */
  readonly lastChunk?: boolean;
}

/** What the functions of `reply` make. It is plain data, so it travels like any result. */
export interface A2aReply {
  readonly $a2a: 'parts' | 'artifact' | keyof typeof states;
  readonly content?: unknown;
  readonly options?: ArtifactOptions;
}

/**
 * What an agent can return or yield to say more than a value does. `content` is text, bytes, data or `reply.parts(…)`.
 * All but `parts`, `artifact` and `working` end the agent's turn.
 */
export interface Replies {
  /** Content of several parts, or a file with its name and type. */
  parts(...parts: readonly A2aPart[]): A2aReply;
  /** An artifact of its own, beside the one that plain values go to. */
  artifact(content: unknown, options?: ArtifactOptions): A2aReply;
  /** Reports progress. */
  working(content?: unknown): A2aReply;
  /** Asks the client. The agent is called again with the answer. */
  inputRequired(content?: unknown): A2aReply;
  /** Like `inputRequired`, for credentials. */
  authRequired(content?: unknown): A2aReply;
  /** Answers with a message instead of a task. A client that has the task already gets it as the last status. */
  message(content: unknown): A2aReply;
  completed(content?: unknown): A2aReply;
  failed(content?: unknown): A2aReply;
  rejected(content?: unknown): A2aReply;
}

const states = {
  working: 'WORKING',
  inputRequired: 'INPUT_REQUIRED',
  authRequired: 'AUTH_REQUIRED',
  message: 'COMPLETED',
  completed: 'COMPLETED',
  failed: 'FAILED',
  rejected: 'REJECTED',
} as const satisfies Record<string, State>;

const status =
  ($a2a: keyof typeof states) =>
  (content?: unknown): A2aReply => ({ $a2a, content });

export const reply: Replies = {
  parts: (...content) => ({ $a2a: 'parts', content }),
  artifact: (content, options = {}) => ({ $a2a: 'artifact', content, options }),
  working: status('working'),
  inputRequired: status('inputRequired'),
  authRequired: status('authRequired'),
  message: status('message'),
  completed: status('completed'),
  failed: status('failed'),
  rejected: status('rejected'),
};

const kindOf = (value: unknown): unknown => (value as Partial<A2aReply> | null | undefined)?.$a2a;

/**
 * Returns what an item of the agent means, or undefined if it is a chunk of the result. `artifactId` is the id for an
 * artifact without one.
 */
export function outputOf(item: unknown, artifactId: string): Output | undefined {
  const kind = kindOf(item);
  if (kind === 'artifact') {
    const { append = false, lastChunk = !append, ...fields } = (item as A2aReply).options ?? {};
    const artifact = {
      ...fields,
      artifactId: fields.artifactId ?? artifactId,
      parts: partsOf((item as A2aReply).content),
    };
    return { type: 'artifact', artifact, append, lastChunk };
  }
  if (typeof kind !== 'string' || !Object.hasOwn(states, kind)) return undefined;
  const { content } = item as A2aReply;
  const state = states[kind as keyof typeof states];
  return {
    type: 'status',
    state,
    isMessage: kind === 'message',
    ...(content !== undefined && { parts: partsOf(content) }),
  };
}

export function partsOf(content: unknown): PartJson[] {
  if (typeof content === 'string') return [{ text: content }];
  if (content instanceof Uint8Array) return [{ raw: content.toBase64(), mediaType: 'application/octet-stream' }];
  // The SDK reads a data part of null as a part without content.
  if (content === null || content === undefined) return [{ text: '' }];
  if (kindOf(content) !== 'parts') return [{ data: asJson(content) }];
  const parts = asJson((content as A2aReply).content);
  if (Array.isArray(parts) && parts.length > 0 && parts.every(hasContent)) return parts;
  throw new TypeError('reply.parts takes at least one part, and each needs text, data, raw or url.');
}

export const hasContent = (part: PartJson | null): boolean =>
  (part?.text ?? part?.data ?? part?.raw ?? part?.url ?? null) !== null;

/** Bytes become base64, bigints text, and maps objects. */
const asJson = (value: unknown): unknown =>
  JSON.parse(
    JSON.stringify(value ?? null, (_, field) => {
      if (field instanceof Uint8Array) return field.toBase64();
      if (field instanceof Map) return Object.fromEntries(field);
      return typeof field === 'bigint' ? String(field) : field;
    }),
  );

/** Returns the message for an agent, whose input has this schema. */
export function inputOf(parts: readonly PartJson[], schema: JsonSchema | undefined): unknown {
  if (parts.every(({ text }) => text !== undefined)) {
    const text = parts.map((part) => part.text).join('\n');
    const field = onlyTextField(schema);
    return field === undefined ? text : { [field]: text };
  }
  const values = parts.map(({ text, data, raw, ...file }) => {
    return text ?? data ?? (raw === undefined ? file : { ...file, raw: Buffer.from(raw, 'base64') });
  });
  return values.length === 1 ? values[0] : values;
}

/** Many clients send only text, and many agents take an object with one text in it. */
function onlyTextField(schema: JsonSchema | undefined): string | undefined {
  const { properties = {}, required = [] } = (schema ?? {}) as {
    properties?: Record<string, JsonSchema | undefined>;
    required?: readonly string[];
  };
  const [field, other] = required.length > 0 ? required : Object.keys(properties);
  return field !== undefined && other === undefined && properties[field]?.type === 'string' ? field : undefined;
}
