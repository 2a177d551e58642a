/**
 * An A2A task as the fold of its events. Any node may add an event, and all nodes read them in one order. So this fold
 * decides every race: between two answers, between a cancellation and a result, and between two runs of a turn.
 *
 * A turn is one message of the client, and the agent's work on it. Messages and artifacts have the JSON form of A2A.
 */

export interface PartJson {
  readonly text?: string;
  /** Base64. */
  readonly raw?: string;
  readonly url?: string;
  readonly data?: unknown;
  readonly filename?: string;
  readonly mediaType?: string;
  readonly metadata?: Record<string, unknown>;
}

export interface MessageJson {
  readonly messageId: string;
  readonly role: string;
  readonly parts: readonly PartJson[];
  readonly taskId?: string;
  readonly contextId?: string;
  readonly metadata?: Record<string, unknown>;
}

export interface ArtifactJson {
  readonly artifactId: string;
  readonly parts: PartJson[];
}

const endStates = ['COMPLETED', 'FAILED', 'REJECTED', 'CANCELED'] as const;
const askingStates = ['INPUT_REQUIRED', 'AUTH_REQUIRED'] as const;
export type State = 'SUBMITTED' | 'WORKING' | (typeof endStates)[number] | (typeof askingStates)[number];

export interface MessageEvent {
  readonly type: 'message';
  /** How many turns its sender saw. An answer never reaches a question that was asked later. */
  readonly turn: number;
  /** The same for a message that is sent again. */
  readonly key: string;
  readonly method: string;
  /** Set if its sender has a grant. */
  readonly subject?: string | undefined;
  readonly message: MessageJson;
}

export type Output =
  | { readonly type: 'artifact'; readonly artifact: ArtifactJson; readonly append: boolean; lastChunk: boolean }
  | {
      readonly type: 'status';
      readonly state: State;
      readonly parts?: readonly PartJson[];
      /** The agent wants its reply to arrive as a message, without a task. */
      readonly isMessage?: boolean;
    };

/** One run of a turn. A worker that takes over has a higher token, and a worker's next attempt a higher number. */
export interface Run {
  readonly turn: number;
  readonly token: number;
  readonly attempt: number;
}

export type TaskEvent =
  | MessageEvent
  | { readonly type: 'cancel' }
  | { readonly type: 'begin'; readonly run: Run }
  | { readonly type: 'output'; readonly run: Run; readonly outputs: readonly Output[] };

/** An event of an A2A stream. */
export type Update = { readonly statusUpdate: object } | { readonly artifactUpdate: object };

export class TaskFold {
  state: State = 'SUBMITTED';
  readonly turns: MessageEvent[] = [];
  /** How often the latest turn has begun. */
  runs = 0;
  /** The reply, if it is to arrive without a task. */
  plainReply: MessageJson | undefined;
  #run: Run | undefined;
  #statusMessage: MessageJson | undefined;
  #at = 0;
  #said = 0;
  readonly #history: MessageJson[] = [];
  #artifacts = new Map<string, ArtifactJson>();
  /** The artifacts as the earlier turns left them. */
  #earlier = new Map<string, ArtifactJson>();

  get exists(): boolean {
    return this.turns.length > 0;
  }

  get hasEnded(): boolean {
    return endStates.some((state) => state === this.state);
  }

  get isAsking(): boolean {
    return askingStates.some((state) => state === this.state);
  }

  /** Whether the agent has nothing to do. */
  get isSettled(): boolean {
    return this.hasEnded || this.isAsking;
  }

  get ids(): { readonly taskId: string; readonly contextId: string } {
    const { taskId = '', contextId = '' } = this.turns[0]?.message ?? {};
    return { taskId, contextId };
  }

  isWorkingOn(turn: number): boolean {
    return !this.isSettled && turn === this.turns.length - 1;
  }

  /** Whether a run may still add to the task, or may begin. */
  allows({ turn, token, attempt }: Run): boolean {
    const current = this.#run;
    return (
      this.isWorkingOn(turn) && (current === undefined || (token - current.token || attempt - current.attempt) >= 0)
    );
  }

  /** Returns what subscribers must be told. An event that has lost a race changes nothing. */
  apply(event: TaskEvent, at: number): Update[] {
    if (event.type === 'message') {
      if (event.turn !== this.turns.length || (this.exists && !this.isAsking)) return [];
      this.turns.push(event);
      this.#history.push(event.message);
      this.runs = 0;
      this.#run = undefined;
      this.#earlier = copyOf(this.#artifacts);
      return [this.#setStatus({ state: event.turn === 0 ? 'SUBMITTED' : 'WORKING' }, at)];
    }
    if (event.type === 'cancel')
      return this.exists && !this.hasEnded ? [this.#setStatus({ state: 'CANCELED' }, at)] : [];
    if (!this.allows(event.run)) return [];
    if (event.type === 'begin') return this.#begin(event.run, at);
    if (this.runs === 0) return [];
    return event.outputs.flatMap((output) => {
      if (this.isSettled) return [];
      return output.type === 'status' ? this.#setStatus(output, at) : this.#addChunk(output, at);
    });
  }

  /** Returns the task in the JSON form of A2A. It shares objects with this fold, so convert it at once. */
  toJson(historyLength?: number): object {
    const { taskId: id, contextId } = this.ids;
    const history = historyLength === 0 ? [] : this.#history.slice(-(historyLength ?? this.#history.length));
    return { id, contextId, status: this.#status(), artifacts: [...this.#artifacts.values()], history };
  }

  /** Takes back what an earlier run of this turn has made. A2A cannot remove an artifact, but can replace it. */
  #begin(run: Run, at: number): Update[] {
    const made = this.runs === 0 ? [] : [...this.#artifacts.keys()];
    this.#run = run;
    this.runs++;
    this.#artifacts = copyOf(this.#earlier);
    const undone = made.map((artifactId) => {
      const artifact = this.#earlier.get(artifactId) ?? { artifactId, parts: [{ text: '' }] };
      return { artifactUpdate: { ...this.ids, artifact, append: false } };
    });
    return [...undone, this.#setStatus({ state: 'WORKING' }, at)];
  }

  #setStatus({ state, parts, isMessage }: Omit<Output & { type: 'status' }, 'type'>, at: number): Update {
    const { taskId, contextId } = this.ids;
    const message = parts && { messageId: `${taskId}-${++this.#said}`, role: 'ROLE_AGENT', parts, contextId };
    this.state = state;
    this.#at = at;
    this.#statusMessage = message && { ...message, taskId };
    if (this.#statusMessage !== undefined && this.isSettled) this.#history.push(this.#statusMessage);
    if (isMessage && this.turns.length === 1 && this.#artifacts.size === 0) this.plainReply = message;
    return { statusUpdate: { taskId, contextId, status: this.#status() } };
  }

  #status(): object {
    const timestamp = new Date(this.#at).toISOString();
    return { state: `TASK_STATE_${this.state}`, message: this.#statusMessage, timestamp };
  }

  #addChunk({ artifact, append, lastChunk }: Output & { type: 'artifact' }, at: number): Update {
    const known = append ? this.#artifacts.get(artifact.artifactId) : undefined;
    this.#at = at;
    if (known === undefined) this.#artifacts.set(artifact.artifactId, { ...artifact, parts: [...artifact.parts] });
    else for (const part of artifact.parts) join(known.parts, part);
    return { artifactUpdate: { ...this.ids, artifact, append: known !== undefined, lastChunk } };
  }
}

const copyOf = (artifacts: ReadonlyMap<string, ArtifactJson>): Map<string, ArtifactJson> =>
  new Map([...artifacts].map(([id, artifact]) => [id, { ...artifact, parts: [...artifact.parts] }]));

const isBareText = (part: PartJson | undefined): part is { text: string } =>
  part?.text !== undefined && Object.keys(part).length === 1;

/** Chunks of text become one part. */
function join(parts: PartJson[], part: PartJson): void {
  const last = parts.at(-1);
  if (isBareText(part) && isBareText(last)) parts[parts.length - 1] = { text: last.text + part.text };
  else if (!isBareText(part) || part.text !== '') parts.push(part);
}
