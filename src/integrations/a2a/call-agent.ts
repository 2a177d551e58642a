/** Calls an agent for one message of a task, and writes what it says to the task's log. */

import { setTimeout as sleep } from 'node:timers/promises';
import { errorForClient } from '../../base/access/redact.ts';
import { isQuorateError, messageOf, type QuorateError } from '../../base/errors.ts';
import { backoffDelay } from '../../base/runtime/backoff.ts';
import type { Mesh } from '../../index.ts';
import { onlyMethodOf, targetOf } from './card.ts';
import { inputOf, outputOf, partsOf } from './replies.ts';
import type { TaskLog } from './task-log.ts';
import type { MessageEvent, Output, Run } from './task-state.ts';

export type AgentCaller = Pick<Mesh<unknown>, 'registry' | 'stream' | 'access'>;

export interface Turn {
  readonly agent: string;
  readonly event: MessageEvent;
  /** How often the agent may be started. */
  readonly attempts: number;
}

/**
 * What an agent produces for one A2A message. Beyond that, the task fails.
 * @limit Clients and HTTP
 */
const maxOutputBytes = 64 * 2 ** 20;
/** How long an agent may be absent or overloaded. One whose node has died needs some seconds to start elsewhere. */
const retryForMs = 30_000;

const ending = (state: 'FAILED' | 'REJECTED', text: string): Output => ({ type: 'status', state, parts: [{ text }] });

/** Resolves when the turn is over, or is no longer this worker's. Rejects if the log cannot be written. */
export async function runTurn(
  mesh: AgentCaller,
  log: TaskLog,
  turn: Turn,
  { token, signal }: { readonly token: number; readonly signal: AbortSignal },
): Promise<void> {
  for (let attempt = log.task.runs; ; attempt++) {
    const run = { turn: turn.event.turn, token, attempt };
    if (!log.task.allows(run)) return;
    if (attempt >= turn.attempts) {
      const text = `A process that worked on this task was lost, in attempt ${attempt} of ${turn.attempts}. Some of the work may be done.`;
      return log.add({ type: 'output', run, outputs: [ending('FAILED', text)] });
    }
    await log.add({ type: 'begin', run });
    const over = new AbortController();
    const wanted = AbortSignal.any([signal, over.signal]);
    const watching = log.until((task) => !task.allows(run), wanted).finally(() => over.abort());
    const calling = callAgent(mesh, turn, new Outputs(log, run), wanted).finally(() => over.abort());
    await Promise.all([watching, calling]);
    signal.throwIfAborted();
    await log.catchUp();
  }
}

/** Leaves the turn open if the agent was lost. */
async function callAgent(mesh: AgentCaller, turn: Turn, outputs: Outputs, signal: AbortSignal): Promise<void> {
  const { agent, event } = turn;
  const { subject } = event;
  const deadline = performance.now() + retryForMs;
  for (let retries = 0; !signal.aborted; retries++) {
    try {
      const record = mesh.registry.resolve(targetOf(agent));
      // A grant was checked for exactly the method of the event.
      const method = subject === undefined ? event.method || onlyMethodOf(record) : event.method;
      const input = inputOf(event.message.parts, (method === '' ? record : record?.methods[method])?.inputSchema);
      for await (const item of mesh.stream(agent, input, {
        ...(method && { method }),
        ...(subject !== undefined && { subject }),
        from: outputs.logName,
        signal,
      })) {
        if (!(await outputs.take(item))) break;
      }
      break;
    } catch (error) {
      if (signal.aborted) break;
      if (isQuorateError(error, 'STOPPED') || outputs.hasFailed) throw error;
      if (isLost(error)) return outputs.flush();
      if (!isPassing(error) || performance.now() > deadline) {
        mesh.access.gate.logHidden(error);
        // Without a grant, the caller is still outside the mesh, and may even have no token.
        const isShown = subject === undefined && !isQuorateError(error, 'HANDLER_FAILED');
        return outputs.end(endingOf(isShown ? error : errorForClient(error)));
      }
      await sleep(backoffDelay(retries, 50, 1_000), undefined, { ref: false });
    }
  }
  return signal.aborted ? outputs.drop() : outputs.end({ type: 'status', state: 'COMPLETED' });
}

/** An agent that is stopped or moved often fails with the reason of its signal, or with an error that wraps it. */
function isLost(error: unknown): boolean {
  if (isQuorateError(error, 'UNKNOWN_OUTCOME')) return error.data.reason !== 'deadline';
  if (!isQuorateError(error, 'HANDLER_FAILED')) return false;
  const causes = [error.cause, (error.cause as Error | undefined)?.cause] as (Partial<QuorateError> | undefined)[];
  return causes.some(
    (cause) =>
      cause?.code === 'UNKNOWN_OUTCOME' && cause.data?.agent === error.data.agent && cause.data?.reason !== 'deadline',
  );
}

const isWrongMessage = (error: unknown): boolean =>
  isQuorateError(error, 'REJECTED') &&
  ['invalid-message', 'no-such-method', 'declined'].includes(String(error.data.reason));

/** Whether the handler has not run, and may be able to soon. */
const isPassing = (error: unknown): boolean =>
  isQuorateError(error, 'NOT_DELIVERED') || (isQuorateError(error, 'REJECTED') && !isWrongMessage(error));

function endingOf(error: unknown): Output {
  if (isQuorateError(error, 'HANDLER_FAILED')) return ending('FAILED', messageOf(error.cause ?? error));
  if (!isQuorateError(error, 'REJECTED')) return ending('FAILED', messageOf(error));
  if (error.data.reason !== 'no-such-method') return ending('REJECTED', error.message);
  const text = `Name a skill of the agent's card in the message's metadata: { "skill": "…" }. A method is a skill if the agent was registered with it in 'methods'.`;
  return ending('REJECTED', text);
}

/** Gathers the outputs of a few milliseconds into one event. That also shows which chunk is the last. */
class Outputs {
  hasFailed = false;
  readonly #log: TaskLog;
  readonly #run: Run;
  #waiting: Output[] = [];
  #timer: NodeJS.Timeout | undefined;
  #stored: Promise<unknown> = Promise.resolve();
  #length = 0;
  #storedLength = 0;
  #items = 0;
  #lastChunk: (Output & { type: 'artifact' }) | undefined;
  #ending: Output | undefined;

  constructor(log: TaskLog, run: Run) {
    this.#log = log;
    this.#run = run;
  }

  get logName(): string {
    return this.#log.name;
  }

  /** Resolves with false if the item ends the turn. */
  async take(item: unknown): Promise<boolean> {
    if (item === undefined) return true;
    const artifactId = `result-${this.#run.turn + 1}`;
    let output = outputOf(item, `${artifactId}-${++this.#items}`);
    if (output?.type === 'status' && output.state !== 'WORKING') {
      this.#ending = output;
      return false;
    }
    if (output === undefined) {
      const append = this.#lastChunk !== undefined;
      output = { type: 'artifact', artifact: { artifactId, parts: partsOf(item) }, append, lastChunk: false };
      this.#lastChunk = output;
    }
    this.#length += JSON.stringify(output).length;
    if (this.#length > maxOutputBytes) throw new RangeError('The agent has produced more than 64 MiB for one message.');
    this.#waiting.push(output);
    this.#timer ??= setTimeout(() => this.#send(), 10);
    if (this.hasFailed || this.#length - this.#storedLength > 2 ** 18) await this.flush();
    return true;
  }

  /** Ends the turn as the agent said, or else with `ending`. */
  async end(ending: Output): Promise<void> {
    const last = this.#lastChunk;
    const isWhole = ending.type === 'status' && ending.state === 'COMPLETED';
    if (last !== undefined && isWhole) {
      if (this.#waiting.includes(last)) last.lastChunk = true;
      else
        this.#waiting.push({
          ...last,
          artifact: { ...last.artifact, parts: [{ text: '' }] },
          append: true,
          lastChunk: true,
        });
    }
    // The ending must not be stored behind a gap.
    await this.#stored;
    this.#waiting.push(this.#ending ?? ending);
    await this.flush();
  }

  async flush(): Promise<void> {
    this.#send();
    await this.#stored;
    this.#storedLength = this.#length;
  }

  drop(): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    this.#waiting = [];
  }

  #send(): void {
    const outputs = this.#waiting;
    this.drop();
    if (outputs.length === 0 || this.hasFailed) return;
    this.#stored = Promise.all([this.#stored, this.#log.add({ type: 'output', run: this.#run, outputs })]).then(
      () => {},
    );
    // biome-ignore lint/plugin/no-swallowed-errors: the next `flush` or `end` reports it.
    this.#stored.catch(() => {
      this.hasFailed = true;
    });
  }
}
