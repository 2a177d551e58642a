/**
 * Makes sure that the next validators have the state, before this node votes for them. A new validator counts towards
 * the quorum at once, so the group would stop while it copied. And a validator that goes must not take the last copy of
 * a large value along: agreement alone does not spread those.
 *
 * A newcomer is ready when its rounds of copying are short, or get no shorter (`copy-progress.ts`). Before a validator
 * goes, a quorum must also reach the state of this moment within one attempt.
 */
import { QuorateError } from '../../../../base/errors.ts';
import type { NodeId } from '../../../../base/identity/node-id.ts';
import { byteSize, duration } from '../../../../base/reporting/figures.ts';
import { pause } from '../../../../base/runtime/clock.ts';
import { Deadline, firstOf } from '../../../../base/runtime/waiting.ts';
import { encodeMessage } from '../../../pbft/encoding.ts';
import { type Group, quorum } from '../../../pbft/group.ts';
import { emptyStatus } from '../../../pbft/messages.ts';
import type { OrderingOptions } from '../../options.ts';
import type { AwaitedCandidate } from '../../status.ts';
import type { GroupTools } from '../traffic.ts';
import type { Validator } from '../validator.ts';
import { CopyProgress, shortRoundMs } from './copy-progress.ts';
import type { Answer, Question, ReadinessExchange } from './readiness.ts';

export interface PreparationParts {
  readonly tools: GroupTools;
  readonly exchange: Pick<ReadinessExchange, 'ask'>;
  /** This node's replica and its group's hexadecimal id, if the replica has reached the current epoch. */
  readonly own: () => { readonly validator: Validator; readonly group: string } | undefined;
  /** How long `require` waits without progress, by default. */
  readonly timeoutMs: number;
  readonly signal: AbortSignal;
}

interface Poll {
  readonly ask: (node: NodeId, signal: AbortSignal) => Promise<Answer>;
  readonly counts: (answer: Answer) => boolean;
  readonly isEnough: (ready: readonly NodeId[], answering: readonly NodeId[]) => boolean;
}

type Choice = Pick<Group, 'validators' | 'f'>;
/** The nodes that are not ready, with their last answers. */
type Unready = ReadonlyMap<NodeId, Answer>;

/** A new validator copies this much faster than a candidate could start. */
const smallBytes = 2 << 20;
const attemptMs = shortRoundMs;
/** What is known of a node's copy is dropped if it was not asked for this long. */
const forgetMs = 5_000;
const askAgainMs = 100;
/** How long a node that is too old, or cannot copy, is passed over. */
const unfitMs = 30_000;

const isReady = (answer: Answer): boolean => typeof answer === 'object' && answer.isReady;
const isHopeless = (answer: Answer): boolean =>
  answer === 'old' || (typeof answer === 'object' && answer.failure !== undefined);

export class Preparation {
  readonly #parts: PreparationParts;
  readonly #copies = new Map<NodeId, CopyProgress>();
  /** The last answers of the newcomers that a change waits for. */
  readonly #awaited = new Map<NodeId, { readonly answer: Answer; readonly until: number }>();

  constructor(parts: PreparationParts) {
    this.#parts = parts;
  }

  isUnfit(node: NodeId): boolean {
    this.#forget();
    return isHopeless(this.#awaited.get(node)?.answer ?? 'absent');
  }

  /** Returns undefined unless the node was recently asked to become a validator, and was not ready. */
  obstacleOf(node: NodeId): Omit<AwaitedCandidate, 'id'> | undefined {
    this.#forget();
    const answer = this.#awaited.get(node)?.answer;
    if (answer === undefined) return undefined;
    if (typeof answer === 'string') return { reason: answer === 'old' ? 'old' : 'silent' };
    if (answer.failure !== undefined) return { reason: 'failed', failure: answer.failure };
    return { reason: this.#copies.get(node)?.pace(this.#parts.tools.clock.now()) ?? 'gaining' };
  }

  /** Asks the nodes to copy, and waits a few seconds at most. The result is empty if the change is safe now. */
  async attempt({ validators, f }: Choice, signal?: AbortSignal): Promise<Unready> {
    const { tools, own } = this.#parts;
    const { validator, group = '' } = own() ?? {};
    const size = validator?.size();
    if (validator === undefined || size === undefined) {
      await pause(tools.clock, askAgainMs);
      return new Map([[tools.identity.id, { isReady: false, bytes: 0, failure: tools.ownFailure()?.message }]]);
    }
    const { format, hasRows } = size;
    if (!hasRows) return new Map();
    const present = validator.group.validators;
    const newcomers = validators.filter((id) => !present.includes(id));
    const isAnyLeaving = present.some((id) => !validators.includes(id)) || !present.includes(tools.identity.id);
    // Rows can be repaired from one sound copy. A newcomer checks the copy that it makes.
    const forRows = newcomers.length === 0 ? 1 : 0;
    const needed = isAnyLeaving ? (size.hasValues ? quorum(validators.length, f) : forRows) : 0;
    const isSmall = needed === 0 && size.bytes < smallBytes;
    const seq = validator.replica.status().executed;
    // The validators that a candidate knows may all be gone. It then answers this status by asking for the proofs.
    const { epoch } = validator.group;
    if (!isSmall && epoch > 0) for (const id of newcomers) tools.traffic.send(id, encodeMessage(emptyStatus(epoch)));
    this.#forget();
    // If the next quorum needs a newcomer, commands wait for its rows.
    const rowsOf = validators.length - newcomers.length < quorum(validators.length, f) ? seq : 0;
    const isLevel = (id: NodeId): boolean =>
      !isSmall && this.#copies.get(id)?.isLevel(tools.clock.now(), rowsOf) === true;
    const ask = async (node: NodeId, until: AbortSignal): Promise<Answer> => {
      if (isSmall) return this.#parts.exchange.ask(node, { group, format }, until);
      const answer = await this.#askForRound(node, validator, { group, format, seq }, until);
      const isOutpaced = (id: NodeId): boolean =>
        !isLevel(id) && this.#copies.get(id)?.pace(tools.clock.now()) === 'outpaced';
      if (present.length === 1 && !until.aborted) validator.flow.adjust(newcomers.some(isOutpaced));
      return answer;
    };
    const unready = await this.#gather(needed > 0 ? validators : newcomers, signal, {
      ask,
      // With a small state, a node that is down may become a validator, and catch up when it starts.
      counts: (answer) => isReady(answer) || (isSmall && answer === 'absent'),
      isEnough: (ready, answering) =>
        ready.length >= needed &&
        newcomers.every((id) => ready.includes(id) || (answering.includes(id) && isLevel(id))),
    });
    for (const id of newcomers) {
      const answer = unready.get(id);
      if (answer === undefined) this.#awaited.delete(id);
      else this.#awaited.set(id, { answer, until: tools.clock.now() + (isHopeless(answer) ? unfitMs : forgetMs) });
    }
    if (unready.size === 0) {
      this.#copies.clear();
      validator.flow.release();
    }
    return unready;
  }

  /** Resolves when the change is safe. Without `timeoutMs`, it waits for as long as the copies grow. */
  async require(choice: Choice, present: readonly NodeId[], { timeoutMs, signal }: OrderingOptions): Promise<void> {
    const { tools } = this.#parts;
    const waitMs = timeoutMs ?? this.#parts.timeoutMs;
    let [endsAt, most] = [tools.clock.now() + waitMs, 0];
    let unready: Unready = new Map();
    for (let isFirst = true; ; isFirst = false) {
      using over = new Deadline(tools.clock, endsAt - tools.clock.now());
      const latest = await this.attempt(choice, firstOf(over.signal, signal));
      signal?.throwIfAborted();
      this.#parts.signal.throwIfAborted();
      if (latest.size === 0) return;
      // An attempt that the deadline cut short may have no answers yet.
      if (isFirst || !over.signal.aborted) unready = latest;
      for (const [node, answer] of unready) {
        const matters = node === tools.identity.id || !present.includes(node);
        if (matters && isHopeless(answer)) throw refusal(tools.nameOf(node), answer);
      }
      const bytes = [...unready.values()].reduce((sum, one) => sum + workOf(one), 0);
      if (timeoutMs === undefined && bytes > most) [endsAt, most] = [tools.clock.now() + waitMs, bytes];
      if (tools.clock.now() >= endsAt) throw this.#late(unready, waitMs);
    }
  }

  /** Returns the nodes that answer that they have not begun to stop. */
  async staying(nodes: readonly NodeId[]): Promise<NodeId[]> {
    const { tools, exchange, own } = this.#parts;
    using over = new Deadline(tools.clock, attemptMs);
    const question = { group: own()?.group ?? '' };
    const answers = await Promise.all(nodes.map((node) => exchange.ask(node, question, over.signal)));
    return nodes.filter((_, index) => {
      const answer = answers[index];
      return typeof answer === 'object' && answer.isStopping !== true;
    });
  }

  /** Asks about the goal of the node's round. The answer is ready only if the node has the state of `seq`. */
  async #askForRound(node: NodeId, validator: Validator, question: Question, signal: AbortSignal): Promise<Answer> {
    const { tools, exchange } = this.#parts;
    const copy = this.#copies.get(node) ?? new CopyProgress(tools.clock.now());
    this.#copies.set(node, copy);
    const goal = copy.goal(tools.clock.now(), validator.replica.status().executed);
    const answer = await exchange.ask(node, { ...question, seq: goal }, signal);
    if (typeof answer === 'object' && answer.failure === undefined) {
      const group = { stateBytes: validator.size()?.bytes ?? 0, writtenBytes: validator.flow.writtenBytes };
      copy.onAnswer(tools.clock.now(), goal, answer, group);
      return { ...answer, isReady: copy.held >= (question.seq ?? 0) };
    }
    if (answer !== 'silent') this.#copies.delete(node);
    return answer;
  }

  /** Asks until enough nodes are ready, or none can become so in this attempt. */
  async #gather(nodes: readonly NodeId[], outer: AbortSignal | undefined, poll: Poll): Promise<Unready> {
    const { clock } = this.#parts.tools;
    const { ask, counts } = poll;
    using over = new Deadline(clock, attemptMs);
    const signal = firstOf(over.signal, outer, this.#parts.signal);
    const answers = new Map<NodeId, Answer>(nodes.map((id) => [id, 'silent']));
    const those = (test: (answer: Answer) => boolean): NodeId[] =>
      nodes.filter((id) => test(answers.get(id) ?? 'silent'));
    const isEnough = (test: (answer: Answer) => boolean): boolean =>
      poll.isEnough(
        those(test),
        those((answer) => typeof answer === 'object'),
      );
    const follow = async (node: NodeId): Promise<void> => {
      while (!signal.aborted) {
        const answer = await ask(node, signal);
        if (!signal.aborted || answers.get(node) === 'silent') answers.set(node, answer);
        if (isEnough(isReady)) over.abort();
        if (counts(answer) || isHopeless(answer)) return;
        if (typeof answer === 'string' && !signal.aborted) await pause(clock, askAgainMs);
      }
    };
    await Promise.all(nodes.map(follow));
    if (isEnough(counts)) return new Map();
    if (!signal.aborted) await pause(clock, askAgainMs);
    return new Map([...answers].filter(([, answer]) => !counts(answer)));
  }

  #forget(): void {
    const now = this.#parts.tools.clock.now();
    for (const [node, { until }] of this.#awaited) if (until <= now) this.#awaited.delete(node);
    for (const [node, { askedAt }] of this.#copies) if (askedAt + forgetMs <= now) this.#copies.delete(node);
  }

  #late(unready: Unready, afterMs: number): QuorateError {
    const each = [...unready].map(([node, answer]) => `${this.#parts.tools.nameOf(node)} ${progressOf(answer)}`);
    return new QuorateError(
      'TIMED_OUT',
      `The validators were not changed within ${duration(afterMs)}, because the next ones must copy the state first: ${each.join('; ')}. Those that run go on copying, so try again.`,
      { afterMs, waitingFor: [...unready.keys()] },
    );
  }
}

const workOf = (answer: Answer): number => (typeof answer === 'object' ? answer.bytes + (answer.checkedBytes ?? 0) : 0);

function progressOf(answer: Answer): string {
  if (typeof answer !== 'object') return 'does not answer';
  return answer.failure === undefined ? `has ${byteSize(answer.bytes)} so far` : `has failed (${answer.failure})`;
}

function refusal(name: string, answer: Answer): QuorateError {
  if (typeof answer === 'object') {
    const message = `The validators were not changed, because ${name} cannot hold the state: ${answer.failure}`;
    return new QuorateError('NOT_PERMITTED', message, { reason: 'cannot-copy' });
  }
  return new QuorateError(
    'NOT_PERMITTED',
    `${name} runs an earlier release of Quorate, which cannot read the state of this group, so it would stop as a validator. Upgrade it first.`,
    { reason: 'earlier-release' },
  );
}
