/** Answers that `useChat` can resume on any node. */
import type { UIMessageChunk } from 'ai';
import type { Flow } from '../../index.ts';

export interface ChatStreamsOptions {
  /** How long an answer is kept after its end. Default 600,000. */
  readonly keepMs?: number | undefined;
  /** How long an answer of `start` waits for a process to take its run, at first or after a crash. Default 60,000. */
  readonly graceMs?: number | undefined;
}

/** `chat` is the id of `useChat`, of at most 128 bytes. An answer that is not whole ends with an error. */
export interface ChatStreams {
  /**
   * For the POST route: writes `stream` to the mesh, even if the request ends, and returns the response. If this process
   * dies, the answer ends with an error.
   */
  respond(chat: string, stream: ReadableStream<UIMessageChunk>): Promise<Response>;
  /** For the POST route: starts a run of `workflow`, which calls `write`, and returns the response. */
  start<Input>(
    chat: string,
    workflow: { start(input: Input, options: { readonly id: string }): Promise<unknown> },
    input: Input,
  ): Promise<Response>;
  /**
   * Writes the answer of a run that `start` began. Call it once, outside of steps. After a crash, pages go on with what
   * the replay writes. Rejects if the answer is not whole.
   */
  write(flow: Flow, stream: ReadableStream<UIMessageChunk>): Promise<void>;
  /**
   * For the GET route: returns the latest answer from its start, if it is being written or has failed, and otherwise
   * status 204. With `ended`, it also returns a whole answer that is still kept.
   */
  resume(chat: string, options?: { readonly ended?: boolean | undefined }): Promise<Response>;
}
