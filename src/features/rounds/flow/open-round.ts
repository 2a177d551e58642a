/**
 * An open round on the node that owns its asker. The validators collect the answers, and end a small round by
 * themselves. They add a note to the round's wait when they need the asker's code: its rule may let the round end early,
 * a person's answer must be screened, or the round has ended and its answers must be checked or fetched.
 * Each owner acts on the latest note.
 */

import * as v from 'valibot';
import { ignoring } from '../../../base/catching.ts';
import { invalid } from '../../../base/checks/arguments.ts';
import { encodeLarge } from '../../../base/encoding/codec.ts';
import { maxLargeValueBytes, valueBytes } from '../../../base/encoding/value-reference.ts';
import { isQuorateError, messageOf, QuorateError } from '../../../base/errors.ts';
import { HostLost } from '../../../base/forwarding.ts';
import { untilAborted } from '../../../base/runtime/waiting.ts';
import type { OrderingOptions } from '../../../protocols/store/options.ts';
import { encodeFailure } from '../../../work/workflows/failures.ts';
import { resendForever } from '../../../work/workflows/flow/claims.ts';
import type { FlowRun } from '../../../work/workflows/flow/flow-run.ts';
import type { OpenCall } from '../../../work/workflows/flow/open-call.ts';
import { isLargeValue, type Written } from '../../../work/workflows/journal/commands.ts';
import type { RoundAnswer } from '../api/round.ts';
import { type AnyRule, answerOf, type Correction, type EndedRound, participantOf } from '../records/answers.ts';
import { loadAnswer, readParticipants, readUnscreened } from '../records/reading.ts';
import { correctionOf, encodeJsonSchema, judge } from '../records/schemas.ts';
import { lenient } from '../rules/options.ts';
import { asWritten, entriesToOpen } from '../validator/opening.ts';
import { type ParticipantView, type RoundNews, roundNewsSchema, type UnscreenedAnswer } from '../validator/replies.ts';
import { roundRules } from '../validator/rules.ts';
import type { RoundTerms } from './ask-arguments.ts';
import { locateParticipants, mayLackKeys } from './participants.ts';

interface CheckedAnswer {
  readonly participant: ParticipantView;
  readonly correction: Correction | undefined;
}

/** Returns the total weight at which the rule must be asked again, or undefined if its winner is certain. */
function thresholdOf(rule: AnyRule, answers: readonly RoundAnswer[], isStrict: boolean): number | undefined {
  if (!isStrict) for (const answer of answers) lenient.add(answer);
  const responded = answers.reduce((sum, { state, weight }) => (state === 'late' ? sum : sum + weight), 0);
  const needed = rule.needs?.(answers);
  if (typeof needed !== 'number' || !(needed >= 0))
    throw invalid(`The rule '${rule.name}' cannot end a round`, { needs: 'must return a number of at least 0' });
  return needed === 0 ? undefined : Math.min(responded + needed, Number.MAX_VALUE);
}

/** Throws if the answers would not fit into one value of the journal. It runs before the large ones are fetched. */
function checkSize(name: string, participants: readonly ParticipantView[]): void {
  const bytes = participants.reduce((sum, { value }) => sum + (value === undefined ? 0 : valueBytes(value)), 0);
  if (bytes <= maxLargeValueBytes) return;
  const text = `The answers in the round '${name}' have ${bytes} bytes, and ${maxLargeValueBytes} is the limit. Ask fewer participants at once, or let them answer with a key to their data.`;
  throw new QuorateError('PAYLOAD_TOO_LARGE', text, { bytes, limit: maxLargeValueBytes });
}

export class OpenRound {
  readonly #run: FlowRun;
  readonly #terms: RoundTerms;
  /** The answers by the index of their participant, so that each is fetched and checked once. */
  readonly #checked = new Map<number, Promise<CheckedAnswer>>();
  /** The validators' latest notes, which supersede the earlier ones. */
  readonly #latest: { progress?: RoundNews; screening?: RoundNews } = {};
  /** The highest ticket of the screenings that this owner has taken up. */
  #lastTicket = -1;

  constructor(run: FlowRun, terms: RoundTerms) {
    this.#run = run;
    this.#terms = terms;
  }

  open(call: OpenCall): void {
    const { services, client } = this.#run.store;
    const needsKeys = services !== undefined && mayLackKeys(this.#terms, services);
    if (!needsKeys && client.isKnownToSupport(roundRules.strictRounds)) {
      this.#ask(call, true);
      return;
    }
    void this.#persist(async (within) => {
      if (needsKeys) await services.links.refresh(within);
      return client.supports(roundRules.strictRounds, within);
    }).then(
      (mayBeStrict) => this.#ask(call, mayBeStrict),
      (error) => this.#run.flow.signal.aborted || call.write(failureOf(call, error)),
    );
  }

  #ask(call: OpenCall, mayBeStrict: boolean): void {
    void call.send(() => {
      try {
        return this.#opening(call, mayBeStrict);
      } catch (error) {
        return failureOf(call, error);
      }
    });
  }

  onNote(call: OpenCall, note: unknown): void {
    // The owner writes notes too, for patches and for the marks of a client.
    if (!v.is(roundNewsSchema, note)) return;
    const topic = note.screens ? 'screening' : 'progress';
    this.#latest[topic] = note;
    const isDue = (): boolean => this.#latest[topic] === note && call.isWaiting;
    void call.attend(async () => {
      if (!isDue()) return;
      const { signal } = this.#run.flow;
      try {
        if (note.screens) return await untilAborted(this.#screenAll(call, note), signal);
        const entries = await untilAborted(this.#replyTo(call, note), signal);
        if (isDue()) call.write(entries);
      } catch (error) {
        if (isQuorateError(error, 'STALE_TOKEN')) throw error;
        if (!signal.aborted && !(error instanceof HostLost)) call.write(failureOf(call, error));
      }
    });
  }

  #opening({ number: call, name: label }: OpenCall, mayBeStrict: boolean): Written[] {
    const { name, participants, question, deadlineMs, schema, until } = this.#terms;
    const unanswered = participants.map((one): RoundAnswer => ({ ...participantOf(one), state: 'late' }));
    // The validators decide whether the round is strict. A quorum would never lower its first threshold.
    const threshold = until && thresholdOf(until, unanswered, false);
    const entries = entriesToOpen({
      call,
      label,
      name,
      home: this.#run.store.home,
      trace: this.#run.markSending(`ask ${name}`),
      ...locateParticipants(this.#terms, this.#run.store.services),
      question,
      deadlineMs,
      schema: this.#jsonSchema(),
      isChecked: schema && true,
      warns: true,
      ...(mayBeStrict && { strict: true }),
      threshold,
    });
    if (until !== undefined && threshold === undefined)
      entries.push(asWritten({ kind: 'round', act: 'settles', call }));
    return entries;
  }

  #jsonSchema(): Uint8Array | undefined {
    const { name, schema } = this.#terms;
    try {
      return schema && encodeJsonSchema(schema);
    } catch (error) {
      const text = `The schema of the round '${name}' has no JSON Schema, so people are not shown what to answer: ${messageOf(error)}`;
      this.#run.store.warn?.(text);
      return undefined;
    }
  }

  async #screenAll(call: OpenCall, { id }: RoundNews): Promise<void> {
    const { store, flow } = this.#run;
    const pending = await this.#persist((within) => readUnscreened(store.client, { id, token: flow.token }, within));
    const fresh = pending.filter(({ ticket }) => ticket > this.#lastTicket);
    this.#lastTicket = fresh.at(-1)?.ticket ?? this.#lastTicket;
    await Promise.all(fresh.map((answer) => this.#screen(call, answer)));
  }

  async #screen(call: OpenCall, { ticket, value }: UnscreenedAnswer): Promise<void> {
    const { schema } = this.#terms;
    const loading = this.#persist((within) => this.#run.store.client.load(value, within));
    // A large value goes with its screening, which may be over by now. A malformed one must not fail the asker.
    const answer = await loading.catch(ignoring('NOT_FOUND', 'UNSUPPORTED_VALUE'));
    if (answer === undefined) return;
    const misfit = schema && (await judge(schema, answer)).misfit;
    if (call.isWaiting) call.write([asWritten({ kind: 'round', act: 'screens', call: call.number, ticket, misfit })]);
  }

  async #replyTo(open: OpenCall, news: RoundNews): Promise<Written[]> {
    const call = open.number;
    const { id, end, warns, strict } = news;
    const { until } = this.#terms;
    if (end !== undefined)
      return this.#closing(
        open,
        { id, end, ...(warns && { warns }), ...(strict && { strict }) },
        await this.#answersOf(news),
      );
    // A deploy has removed the rule, so the round takes its full course.
    if (until === undefined) return [];
    const answers = (await this.#answersOf(news)).map(({ participant, correction }) =>
      answerOf(participant, correction),
    );
    const seen = answers.filter(({ state }) => state !== 'late').length;
    const threshold = thresholdOf(until, answers, strict === true);
    if (threshold === undefined) return [asWritten({ kind: 'round', act: 'settles', call })];
    return [asWritten({ kind: 'round', act: 'awaits', call, seen, threshold })];
  }

  #closing(
    { number: call, name }: OpenCall,
    round: Pick<EndedRound, 'id' | 'end' | 'warns' | 'strict'>,
    checked: readonly CheckedAnswer[],
  ): Written[] {
    const subject = `The result of the round '${this.#terms.name}'`;
    const corrections = checked.flatMap(({ correction }) => correction ?? []);
    const verdict = encodeLarge(subject, corrections);
    const ended: EndedRound = { ...round, seats: checked.map(({ participant }) => participant), verdict };
    return [
      asWritten({ kind: 'round', act: 'checks', call, value: verdict }),
      { kind: 'done', call, name, value: encodeLarge(subject, ended) },
    ];
  }

  async #answersOf({ id, seats: inNote, isChecked }: RoundNews): Promise<CheckedAnswer[]> {
    // A schema that a deploy has added to an open round is ignored, because the validators would not store its verdict.
    const schema = isChecked && this.#terms.schema;
    const { client } = this.#run.store;
    const { token } = this.#run.flow;
    const stored = inNote ?? (await this.#persist((within) => readParticipants(client, { id, token }, within)));
    checkSize(this.#terms.name, stored);
    return Promise.all(
      stored.map((participant, index) => {
        if (participant.value === undefined) return { participant, correction: undefined };
        return this.#checked.getOrInsertComputed(index, () => this.#check(participant, index, schema));
      }),
    );
  }

  async #check(stored: ParticipantView, index: number, schema: RoundTerms['schema']): Promise<CheckedAnswer> {
    const { client } = this.#run.store;
    const participant = isLargeValue(stored.value)
      ? await this.#persist((within) => loadAnswer(client, stored, within))
      : stored;
    const answer = participant.state === 'answered' ? participant.value : undefined;
    return { participant, correction: schema && answer && (await correctionOf(schema, index, answer)) };
  }

  #persist<T>(read: (within: OrderingOptions) => Promise<T>): Promise<T> {
    const { store, flow } = this.#run;
    return store.client.retry(read, { ...resendForever, signal: flow.signal });
  }
}

/** Returns the entry that fails a round's wait. `tries` makes it count like a failed step, so a rerun asks again. */
const failureOf = ({ number, name }: OpenCall, error: unknown): Written[] => [
  { kind: 'failed', call: number, name, value: encodeFailure(error), tries: 1 },
];
