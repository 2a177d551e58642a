/**
 * What is known of a remote task: the fold of its events and snapshots. It tells each piece of the result once, also
 * when a snapshot repeats what events have said, or joins their chunks of text.
 */
import { isDeepStrictEqual } from 'node:util';
import { type Artifact, type Part, type StreamResponse, TaskState, type TaskStatus } from '@a2a-js/sdk';

/** Positions count the characters of text parts, and 1 for any other part. */
interface Held {
  parts: Part[];
  length: number;
  bytes: number;
  /** The position up to which the artifact was told. */
  told: number;
}

/** What a part or an artifact costs beside its content. It bounds an endless run of empty ones. */
const overheadBytes = 16;

export class Progress {
  taskId: string | undefined;
  contextId: string | undefined;
  state: TaskState = TaskState.TASK_STATE_UNSPECIFIED;
  /** The parts of the latest status, or of a reply that has no task. */
  said: readonly Part[] = [];
  /** The size of all artifacts. */
  bytes = 0;
  readonly #artifacts = new Map<string, Held>();

  get isAsking(): boolean {
    return this.state === TaskState.TASK_STATE_INPUT_REQUIRED || this.state === TaskState.TASK_STATE_AUTH_REQUIRED;
  }

  get hasEnded(): boolean {
    return ends.has(this.state);
  }

  get hasArtifacts(): boolean {
    return [...this.#artifacts.values()].some(({ length }) => length > 0);
  }

  /** The artifacts, or the last words of an agent that made none. */
  get result(): unknown {
    if (!this.hasArtifacts) return plain(this.said);
    return oneOrAll([...this.#artifacts.values()].flatMap(({ parts }) => valuesOf(parts)));
  }

  /** Returns the chunks that are new. */
  apply({ payload }: StreamResponse): unknown[] {
    if (payload === undefined) return [];
    this.contextId = payload.value.contextId || this.contextId;
    this.taskId ||= (payload.$case === 'task' ? payload.value.id : payload.value.taskId) || undefined;
    switch (payload.$case) {
      case 'message':
        this.said = payload.value.parts;
        if (this.state === TaskState.TASK_STATE_UNSPECIFIED) this.state = TaskState.TASK_STATE_COMPLETED;
        return [];
      case 'task':
        this.#setStatus(payload.value.status);
        return payload.value.artifacts.flatMap((artifact) => this.#add(artifact, false));
      case 'statusUpdate':
        this.#setStatus(payload.value.status);
        return [];
      case 'artifactUpdate':
        return payload.value.artifact ? this.#add(payload.value.artifact, payload.value.append) : [];
    }
  }

  #setStatus(status: TaskStatus | undefined): void {
    this.state = status?.state ?? this.state;
    this.said = status?.message?.parts ?? [];
  }

  #add({ artifactId, parts }: Artifact, append: boolean): unknown[] {
    const known = this.#artifacts.get(artifactId);
    const held = known ?? { parts: [], length: 0, bytes: 0, told: 0 };
    if (known === undefined) this.bytes += overheadBytes + artifactId.length;
    this.#artifacts.set(artifactId, held);
    if (!append) {
      this.bytes -= held.bytes;
      Object.assign(held, { told: agree(held.parts, parts) ? held.told : 0, parts: [], length: 0, bytes: 0 });
    }
    const chunks: unknown[] = [];
    for (const part of parts) {
      const value = plain([part]);
      const isText = part.content?.$case === 'text';
      const start = held.length;
      const bytes = overheadBytes + sizeOf(part);
      held.parts.push({ ...part, metadata: undefined });
      held.length += isText ? (value as string).length : value === undefined ? 0 : 1;
      held.bytes += bytes;
      this.bytes += bytes;
      if (held.length <= held.told) continue;
      chunks.push(isText ? (value as string).slice(held.told - start) : value);
      held.told = held.length;
    }
    return chunks;
  }
}

const ends: ReadonlySet<TaskState> = new Set([
  TaskState.TASK_STATE_COMPLETED,
  TaskState.TASK_STATE_FAILED,
  TaskState.TASK_STATE_CANCELED,
  TaskState.TASK_STATE_REJECTED,
]);

function sizeOf({ content, filename, mediaType }: Part): number {
  const value = content?.$case === 'data' ? JSON.stringify(content.value) : (content?.value ?? '');
  return Buffer.byteLength(value) + filename.length + mediaType.length;
}

/** Returns one value for one part or run of text, a list for several, and undefined for none. */
export const plain = (parts: readonly Part[]): unknown => oneOrAll(valuesOf(parts));

const oneOrAll = (values: readonly unknown[]): unknown => (values.length > 1 ? values : values[0]);

function valuesOf(parts: readonly Part[]): unknown[] {
  return joined(parts).map(({ content, filename, mediaType }) => {
    const file = { ...(filename && { filename }), ...(mediaType && { mediaType }) };
    if (content?.$case === 'raw') return { raw: new Uint8Array(content.value), ...file };
    return content?.$case === 'url' ? { url: content.value, ...file } : content?.value;
  });
}

/** Makes one part of each run of text. */
function joined(parts: readonly Part[]): Part[] {
  const all: Part[] = [];
  for (const part of parts) {
    const [last, next] = [all.at(-1)?.content, part.content];
    if (last?.$case === 'text' && next?.$case === 'text') last.value += next.value;
    else if (next !== undefined) all.push({ ...part, content: { ...next } });
  }
  const filled = all.filter(({ content }) => content?.$case !== 'text' || content.value !== '');
  return filled.length > 0 ? filled : all;
}

/** Reports whether one version of an artifact continues the other. An emptied artifact begins anew. */
function agree(before: readonly Part[], after: readonly Part[]): boolean {
  const [old, now] = [joined(before), joined(after)];
  return now.slice(0, old.length).every(({ content }, index) => {
    const other = old[index]?.content;
    if (content?.$case !== 'text' || other?.$case !== 'text') return isDeepStrictEqual(content, other);
    const grew = index === old.length - 1 && content.value.startsWith(other.value);
    const lags = index === now.length - 1 && content.value !== '' && other.value.startsWith(content.value);
    return content.value === other.value || grew || lags;
  });
}
