/** Answers that `useChat` can resume on any node. */
import type { UIMessageChunk } from 'ai';
import type { Flow } from '../../index.ts';

/** @deprecated Use `chatAgent` with `ChatAgentOptions`. */
export interface ChatStreamsOptions {
  /**
   * How long an answer is kept after its end. Default 600,000. An answer that continues after an approval in the page
   * can be resumed only while the answer that asked is kept.
   */
  readonly keepMs?: number | undefined;
  /** How long an answer of `start` waits for a process to take its run, at first or after a crash. Default 60,000. */
  readonly graceMs?: number | undefined;
}

/**
 * `chat` is the id of `useChat`, of at most 128 bytes. An answer that is not whole ends with an error.
 *
 * @deprecated Use `chatAgent`, which returns a `ChatAgent`.
 */
export interface ChatStreams {
  /**
   * For the POST route: writes `stream` to the mesh, even if the request ends, and returns the response. If this
   * process dies, the answer ends with an error. Do not give `streamText` the request's signal.
   */
  respond(chat: string, stream: ReadableStream<UIMessageChunk>): Promise<Response>;
  /**
   * For the POST route: starts a run of `workflow`, which calls `write`, and returns the response. The run's id is the
   * stream's name, `chats/<chat>/…`. The page gets an error if the run fails, is cancelled, or finds no process within
   * `graceMs`. Each run stores its input, so pass an id rather than the history.
   */
  start<Input>(
    chat: string,
    workflow: { start(input: Input, options: { readonly id: string }): Promise<unknown> },
    input: Input,
  ): Promise<Response>;
  /**
   * Writes the answer of a run that `start` began. Call it once, outside of steps. After a crash, pages go on with what
   * the replay writes. Rejects if the answer is not whole.
   *
   * @remarks
   * It also works in a rerun. After a crash, the model call that was running replaces its text. Parts that tools wrote
   * stay in the page, but are not in `onEnd`. Give an `id` to a part that may differ.
   *
   * A tool call that waits for approval adds the part `{ type: 'data-approval', id, data: { run, question } }`. Answer
   * it with `mesh.workflows.get(run).approve(id, true)`.
   */
  write(flow: Flow, stream: ReadableStream<UIMessageChunk>): Promise<void>;
  /**
   * For the GET route: returns the latest answer from its start, if it is being written or has failed, and otherwise
   * status 204. With `ended`, it also returns a whole answer that is still kept. That needs `generateMessageId`.
   */
  resume(chat: string, options?: { readonly ended?: boolean | undefined }): Promise<Response>;
}
