/**
 * Sends one message to a remote agent, and follows its task until it ends or asks. The message is never sent twice.
 * After a broken stream the task is polled, and a task that nobody waits for any more is cancelled.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { SendMessageRequest, type StreamResponse, TaskState } from '@a2a-js/sdk';
import type { Client } from '@a2a-js/sdk/client';
import { ignoring } from '../../base/catching.ts';
import { limitedForMs, type QuorateError } from '../../base/errors.ts';
import type { Link } from './remote-link.ts';
import { Progress, plain } from './remote-progress.ts';
import type { MessageJson } from './task-state.ts';

export interface Remote {
  readonly link: Link;
  readonly client: Client;
  readonly canStream: boolean;
  readonly reconnectMs: number;
  readonly onCancelFailed: (error: QuorateError) => void;
}

/** How long an aborted call waits to learn the id of its task, and then for the answer to its cancellation. */
const cancelMs = 5_000;
const firstPollMs = 50;
const slowestPollMs = 2_000;

export class RemoteTask {
  readonly progress = new Progress();
  readonly #remote: Remote;
  readonly #message: MessageJson;
  readonly #signal: AbortSignal;
  /** Ends the open request. */
  readonly #requests = new AbortController();
  #isSettled = false;
  /** Why the last request failed, and since when none has succeeded. */
  #trouble: { readonly error: QuorateError; readonly since: number } | undefined;

  constructor(remote: Remote, message: MessageJson, signal: AbortSignal) {
    this.#remote = remote;
    this.#message = message;
    this.#signal = signal;
  }

  /**
   * Yields the chunks of the result, and throws if the task fails. With `isLive` it subscribes again after a break.
   * Otherwise it only polls, which is exact even if a server repeats or drops an event around its snapshot.
   */
  async *follow(isLive: boolean): AsyncGenerator<unknown> {
    this.#signal.throwIfAborted();
    let grace: NodeJS.Timeout | undefined;
    const onAbort = (): void => {
      grace = setTimeout(() => this.#requests.abort(), this.#id === undefined ? cancelMs : 0).unref();
    };
    this.#signal.addEventListener('abort', onAbort);
    try {
      yield* this.#read(this.#send());
      if (!this.#isSettled && this.progress.taskId === undefined) {
        const { link } = this.#remote;
        throw this.#trouble?.error ?? link.translate(new Error('it sent neither a message nor a task'));
      }
      yield* this.#poll(isLive);
      this.#checkEnd();
      const words = this.progress.isAsking || this.progress.hasArtifacts ? undefined : this.progress.result;
      if (words !== undefined) yield words;
    } finally {
      this.#signal.removeEventListener('abort', onAbort);
      clearTimeout(grace);
      // The caller does not wait for the cancellation.
      void this.#leave();
    }
  }

  /** Returns an error that names the task. */
  error(code: QuorateError['code'], what: string, data: QuorateError['data']): QuorateError {
    const { taskId, contextId } = this.progress;
    return this.#remote.link.error(code, what, { ...data, taskId, contextId });
  }

  /** The words of the latest status. */
  get words(): string {
    const said = plain(this.progress.said.filter(({ content }) => content?.$case === 'text'));
    return said ? `: ${String(said)}` : '';
  }

  get #id(): string | undefined {
    return this.progress.taskId ?? this.#message.taskId;
  }

  async *#send(): AsyncGenerator<StreamResponse> {
    const { client, canStream } = this.#remote;
    // Only the answer tells the id of a new task, which a cancellation needs. For a continued task, an immediate answer
    // may still show the old question.
    const configuration = { historyLength: 0, returnImmediately: !canStream && this.#message.taskId === undefined };
    const request = SendMessageRequest.fromJSON({ message: this.#message, configuration });
    yield* client.sendMessageStream(request, { signal: this.#requests.signal });
  }

  async *#poll(isLive: boolean): AsyncGenerator<unknown> {
    const { client, canStream, reconnectMs } = this.#remote;
    const request = { tenant: '', id: this.progress.taskId ?? '', historyLength: 0 };
    const { signal } = this.#requests;
    async function* snapshot(): AsyncGenerator<StreamResponse> {
      const limited = AbortSignal.any([signal, AbortSignal.timeout(reconnectMs)]);
      yield { payload: { $case: 'task', value: await client.getTask(request, { signal: limited }) } };
    }
    for (let pauseMs = firstPollMs; !this.#isSettled; pauseMs = Math.min(1.5 * pauseMs, slowestPollMs)) {
      const waitMs = Math.max(pauseMs, Math.min(limitedForMs(this.#trouble?.error) ?? 0, reconnectMs));
      // An abort only ends the wait, and the next line reports it.
      await sleep(waitMs, undefined, { signal }).catch(ignoring('ABORT_ERR'));
      this.#signal.throwIfAborted();
      yield* this.#read(snapshot());
      if (this.#trouble !== undefined) this.#checkTimeout(this.#trouble);
      else if (isLive && canStream && !this.#isSettled) yield* this.#read(client.resubscribeTask(request, { signal }));
    }
  }

  #checkTimeout({ error, since }: { readonly error: QuorateError; readonly since: number }): void {
    if (error.code === 'PAYLOAD_TOO_LARGE') throw error;
    if (error.data.a2a !== 'TASK_NOT_FOUND' && performance.now() - since < this.#remote.reconnectMs) return;
    const why = error.message.slice(this.#remote.link.name.length);
    throw this.error('UNKNOWN_OUTCOME', `has taken the task, but now${why}`, { reason: 'connection-lost' });
  }

  /** Reads the events of one request. If that fails, it notes the trouble and returns. */
  async *#read(events: AsyncGenerator<StreamResponse>): AsyncGenerator<unknown> {
    const { progress } = this;
    const { link } = this.#remote;
    try {
      for await (const event of events) {
        this.#trouble = undefined;
        const kind = event.payload?.$case;
        // The first snapshot of a continued task may still show the old question.
        const isFirst = progress.taskId === undefined;
        const mayBeStale =
          kind === 'artifactUpdate' || (kind === 'task' && isFirst && this.#message.taskId !== undefined);
        const chunks = progress.apply(event);
        this.#isSettled = progress.hasEnded || (progress.isAsking && !mayBeStale);
        if (this.#signal.aborted || progress.bytes > link.maxBytes) break;
        yield* chunks;
        if (this.#isSettled) break;
      }
      this.#isSettled ||= progress.isAsking;
    } catch (thrown) {
      this.#trouble = { error: link.translate(thrown), since: this.#trouble?.since ?? performance.now() };
    }
    this.#signal.throwIfAborted();
    if (progress.bytes > link.maxBytes) throw link.tooLarge();
  }

  #checkEnd(): void {
    const { state } = this.progress;
    if (state === TaskState.TASK_STATE_REJECTED) {
      throw this.error('REJECTED', `rejected the task${this.words}`, { reason: 'declined', state: 'rejected' });
    }
    if (state === TaskState.TASK_STATE_FAILED) {
      throw this.error('HANDLER_FAILED', `failed at the task${this.words}`, { state: 'failed' });
    }
    if (state === TaskState.TASK_STATE_CANCELED) {
      throw this.error('HANDLER_FAILED', `cancelled the task${this.words}`, { state: 'canceled' });
    }
  }

  async #leave(): Promise<void> {
    const { client, link, onCancelFailed } = this.#remote;
    this.#requests.abort();
    // A task that has refused a message still waits for a better one.
    const id = this.#signal.aborted ? this.#id : this.progress.taskId;
    if (this.#isSettled || id === undefined) return;
    try {
      await client.cancelTask({ tenant: '', id, metadata: undefined }, { signal: AbortSignal.timeout(cancelMs) });
    } catch (thrown) {
      const { code, message, data } = link.translate(thrown);
      // Only a cancellation that succeeds is answered with the whole task.
      const isOver =
        code === 'PAYLOAD_TOO_LARGE' || data.a2a === 'TASK_NOT_FOUND' || data.a2a === 'TASK_NOT_CANCELABLE';
      const why = message.slice(link.name.length);
      if (!isOver) onCancelFailed(this.error(code, `may still work on task ${id}. Asked to cancel it, it${why}`, data));
    }
  }
}
