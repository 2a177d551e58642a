/**
 * The steps of a turn's tool loop. What the record has is taken from there, by what it is and not by its position. The
 * rest is performed, for a person who waits: they are told of waits, and a silent model is given up.
 */
import { whenSettled } from '../../../base/catching.ts';
import { isQuorateError, isRateLimited, limitedForMs } from '../../../base/errors.ts';
import { type Addressed, type RecalledCall, tagIn } from '../../../base/forwarding.ts';
import { workflowOfKind } from '../../../base/reporting/run-names.ts';
import { Alarm } from '../../../base/runtime/alarm.ts';
import type { Clock } from '../../../base/runtime/clock.ts';
import { untilAborted } from '../../../base/runtime/waiting.ts';
import { fieldOf } from '../../../base/thrown-fields.ts';
import {
  type Approval,
  type Flow,
  type FlowCallOptions,
  NonRetryableError,
  type StepContext,
  type StepOptions,
} from '../../../index.ts';
import { waitListeners } from '../limit-waits.ts';
import { isRefusal, statusOf } from '../provider-errors.ts';
import { type AskOptions, type CallOfTool, type Sight, Steps, storable } from '../steps.ts';
import type { CallParams, ModelPart } from '../token-count.ts';
import { type RelayInput, startedText } from './background.ts';
import { Meter } from './meter.ts';
import { idFrom } from './opening.ts';
import {
  errorIn,
  isRefused,
  type ModelAnswer,
  type Round,
  type ToolCall,
  type TurnRecord,
  tagOfTool,
} from './record.ts';
import { orStop, stoppable } from './stopping.ts';
import type { Delegated } from './sub-agents.ts';
import { controlOf, recordedOr, take } from './turn-journal.ts';
import type { ChatWait } from './wait.ts';

export interface TurnStepsParts {
  readonly flow: Flow;
  readonly stop: AbortSignal;
  readonly record: TurnRecord;
  readonly clock: Clock;
  readonly stallMs: number;
  readonly maxWaitMs: number;
  /** Whether the latest refusal in the record has left no shorter prompt to try. */
  readonly isExhausted: () => boolean;
  readonly chat: RelayInput['chat'];
  /** Returns what sets the idempotency keys of a round's calls apart from all others. */
  readonly seedOf: (round: number) => string;
  readonly tell: (wait: ChatWait | null) => void;
}

type Work<T> = (step: StepContext) => T | PromiseLike<T>;

const reasons: Readonly<Record<ChatWait['reason'], string>> = {
  budget: 'The budget is spent',
  'rate-limit': 'The provider has too many requests',
  unavailable: 'The provider is not available',
};

function longWait(wait: ChatWait): Error {
  const text = `${reasons[wait.reason]}. Please try again after ${new Date(wait.until).toUTCString()}.`;
  return Object.assign(new NonRetryableError(text), { code: 'LONG_WAIT', ...wait });
}

/** The message of such an error is meant for the user. */
export const isLongWait = (error: unknown): error is Error => fieldOf(error, 'code') === 'LONG_WAIT';

export const stalled = (what: string, ms: number): Error =>
  new DOMException(`${what} for ${ms} ms. If that is expected, raise the chat's stallMs.`, 'TimeoutError');

const notMade = ({ toolName }: CallOfTool): Error => new Error(`The call of '${toolName}' was not made.`);

function reasonOf(error: unknown): ChatWait['reason'] {
  if (isQuorateError(error) && error.data['why'] === 'total-spent') return 'budget';
  return isRateLimited(error) || statusOf(error) === 429 ? 'rate-limit' : 'unavailable';
}

export class TurnSteps extends Steps {
  readonly record: TurnRecord;
  /** The relays that this execution has started. Stop may fail the step of one, so that the record lacks it. */
  readonly relays: Delegated[] = [];
  readonly #parts: TurnStepsParts;
  readonly #closed: AbortController;
  /** Aborts when the turn is stopped, or its loop has ended. */
  readonly #ended: AbortSignal;
  readonly #running: Promise<void>[] = [];
  readonly #begun = new Set<ToolCall | undefined>();
  /** The position of each tool call in its round. A provider may give several the same id. */
  readonly #positions = new Map<CallOfTool, number>();
  /** The round that the loop has reached. */
  #at = 0;
  #silence: Alarm | undefined;
  /** Of the latest attempt at a model call. */
  #meter = new Meter();
  #isWaiting = false;

  constructor(parts: TurnStepsParts) {
    const closed = new AbortController();
    const ended = AbortSignal.any([parts.stop, closed.signal]);
    super(stoppable(parts.flow, ended, 'model'));
    this.#ended = ended;
    this.record = parts.record;
    this.#parts = parts;
    this.#closed = closed;
  }

  get round(): Round {
    return this.record.rounds[this.#at] as Round;
  }

  get nextRound(): Round | undefined {
    return this.record.rounds[this.#at + 1];
  }

  /** Whether the model has answered again since this round, so that nothing in it can be changed. */
  get isBehind(): boolean {
    return this.nextRound !== undefined;
  }

  /** Ends what a failed loop has left running. The record is complete then. */
  async close(): Promise<void> {
    this.#closed.abort(closedError);
    await Promise.all(this.#running);
    this.#tell(null);
  }

  override onRequest(params: CallParams): void {
    this.#meter.request = params;
  }

  override onPart(part: ModelPart): void {
    this.#meter.add(part);
    this.#expectPart();
  }

  #expectPart(): void {
    this.#silence?.set(this.#parts.clock.now() + this.#parts.stallMs);
  }

  override async run<T>(name: string, work: Work<T>, options: StepOptions<T> = {}): Promise<T> {
    if (name === 'model') return this.#track(this.#answer(work as never, options as never)) as Promise<T>;
    const { input } = options;
    const recorded = take(this.round.others, (step) => step.name === name && (step.input ?? input) === input);
    // A rule or a repair that is new has no say about the past.
    if (recorded === undefined && this.isBehind && /^(policy|repair) /.test(name)) return undefined as T;
    return this.#track(this.#perform(recorded, name, work, options));
  }

  override async runTool<T extends object>(
    tool: CallOfTool,
    work: (step: StepContext) => Promise<T>,
    options: StepOptions<T>,
  ): Promise<T> {
    const { toolName, toolCallId } = tool;
    const { calls, others } = this.round;
    const at = calls.findIndex((call) => call.toolCallId === toolCallId && !this.#begun.has(call));
    const call = calls[at];
    this.#begun.add(call);
    this.#positions.set(tool, at);
    const recorded = call?.step ?? take(others, ({ name }) => name === undefined);
    if (this.isBehind && recorded?.outcome === undefined) throw notMade(tool);
    const twins = calls.slice(0, at).filter((other) => other.toolCallId === toolCallId).length;
    const key = controlOf(this.flow).hasNamedKeys && idFrom(`${this.#parts.seedOf(this.#at)} ${twins} ${toolCallId}`);
    // A failed step has no result, and a rerun no inputs. So both name the call.
    const named = async (step: StepContext): Promise<T> => ({ ...(await work(step)), toolCallId });
    const input = { toolCallId, input: options.input };
    const running = this.#perform(recorded, `tool ${toolName}`, named, { ...options, input, ...(key && { key }) });
    void this.#track(Promise.allSettled([running]).then(([outcome]) => call && Object.assign(call, { outcome })));
    return running;
  }

  override async callAgent(tool: CallOfTool, addressed: Addressed, options: FlowCallOptions): Promise<unknown> {
    const at = this.#positions.get(tool) as number;
    const { calls, others } = this.round;
    const tag = tagOfTool(at);
    const recorded = take(others, ({ name }) => tagIn(name) === tag);
    if (this.#closed.signal.aborted) throw closedError;
    if (this.isBehind && recorded?.outcome === undefined) throw notMade(tool);
    const signal = orStop(options.signal, this.#ended);
    const calling = recordedOr(this.flow, recorded, () =>
      super.callAgent(tool, { ...addressed, tag }, { ...options, signal }),
    );
    void this.#track(Promise.allSettled([calling]).then(([reply]) => calls[at] && Object.assign(calls[at], { reply })));
    return calling;
  }

  override async startAgent(tool: CallOfTool, call: Addressed, sight: Sight, step: StepContext): Promise<object> {
    const { chat } = this.#parts;
    const relay: Delegated = { ...sight, ...tool, run: `${this.flow.id}/${idFrom(step.key)}` };
    const input: RelayInput = { chat, call, ...tool };
    this.relays.push(relay);
    await this.#track(controlOf(this.flow).spawn(workflowOfKind(chat.kind, 'background'), input, relay.run));
    return { output: startedText, relay };
  }

  override async approve(name: string, question: unknown, options: AskOptions): Promise<Approval> {
    const recorded = take(this.round.others, (call) => call.name === `approval ${name}`);
    if (this.#closed.signal.aborted) throw closedError;
    if (recorded === undefined && this.isBehind) return { approved: true };
    return this.#track(recordedOr(this.flow, recorded, () => super.approve(name, question, options)));
  }

  override async pause(ms: number, signal: AbortSignal | undefined, error: unknown): Promise<void> {
    await recordedOr(
      this.flow,
      take(this.round.others, ({ name }) => name === 'sleep'),
      () => {
        this.#announce({ reason: reasonOf(error), until: Math.ceil(this.flow.now + ms) }, this.flow.now);
        return super.pause(ms, signal, error);
      },
    );
  }

  async #answer(work: Work<ModelAnswer>, options: StepOptions<ModelAnswer>): Promise<ModelAnswer> {
    const { record, isExhausted } = this.#parts;
    if (!this.isBehind) {
      const { others } = this.round;
      const refused = others.findLast(isRefused);
      if (refused !== undefined && isExhausted()) throw errorIn(refused);
      const recorded = take(others, (step) => step.name === 'model' && !isRefused(step));
      try {
        record.add(await this.#perform(recorded, 'model', (step) => this.#watched(work, step), options));
      } catch (error) {
        if (recorded?.outcome === undefined) record.addFailure(error);
        if (isRefusal(error)) record.addRefusal();
        // The replay finds that refusal in the record, and so takes the next prompt.
        if (isRefusal(error) && !isExhausted()) await this.flow.replay();
        throw error;
      }
    }
    this.#at += 1;
    return this.round.answer as ModelAnswer;
  }

  /** Ends the attempt even if the provider ignores its signal. Its answer or its error says what it has cost. */
  async #watched(work: Work<ModelAnswer>, step: StepContext): Promise<ModelAnswer> {
    const { clock, stallMs } = this.#parts;
    const late = new AbortController();
    const signal = AbortSignal.any([step.signal, late.signal]);
    const silence = new Alarm(clock, () => late.abort(stalled('The model has sent nothing', stallMs)));
    this.#silence = silence;
    this.#meter = new Meter();
    this.#expectPart();
    const run = this.flow.id;
    let isHeldBack = false;
    waitListeners.set(signal, (refusal) => {
      isHeldBack = refusal !== undefined;
      if (isHeldBack) silence.cancel();
      else this.#expectPart();
      this.#onLimit(refusal, clock.wallNow());
    });
    try {
      const answer = await untilAborted(Promise.resolve(work({ ...step, signal })), signal);
      return { ...answer, run, cost: this.#meter.costFor(run) };
    } catch (error) {
      // A provider charges for a request that its caller has left, but not for one that it has refused.
      const isCharged = this.#meter.hasBegun || (signal.aborted && !isHeldBack);
      throw isCharged ? Object.assign(storable(error), { cost: this.#meter.costFor(run) }) : error;
    } finally {
      silence.cancel();
      this.#silence = undefined;
    }
  }

  #perform<T>(recorded: RecalledCall | undefined, name: string, work: Work<T>, options: StepOptions<T>): Promise<T> {
    if (this.#closed.signal.aborted) return Promise.reject(closedError);
    let since: number | undefined;
    const attempt = async (step: StepContext): Promise<T> => {
      this.#tell(null);
      try {
        return await work(step);
      } catch (error) {
        // The run tries a step again by itself when its limit allows.
        since ??= this.#parts.clock.wallNow();
        this.#onLimit(error, since);
        throw error;
      }
    };
    return recordedOr(this.flow, recorded, () => super.run(name, attempt, options));
  }

  #track<T>(work: Promise<T>): Promise<T> {
    this.#running.push(whenSettled(work));
    return work;
  }

  #onLimit(error: unknown, since: number): void {
    const ms = limitedForMs(error);
    if (ms === undefined) this.#tell(null);
    else this.#announce({ reason: reasonOf(error), until: Math.ceil(this.#parts.clock.wallNow() + ms) }, since);
  }

  /** Throws if the wait would be too long. */
  #announce(wait: ChatWait, since: number): void {
    if (wait.until - Math.ceil(since) > this.#parts.maxWaitMs) throw longWait(wait);
    this.#tell(wait);
  }

  #tell(wait: ChatWait | null): void {
    if (wait !== null || this.#isWaiting) this.#parts.tell(wait);
    this.#isWaiting = wait !== null;
  }
}

/** All turns share it, because most end with nothing left to abort. */
const closedError = new NonRetryableError('The turn has ended before this call.');
