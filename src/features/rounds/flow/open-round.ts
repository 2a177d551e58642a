/**
 * An open round on the node that owns its asker. The validators collect the answers, and end a small round by
 * themselves. They add a note to the round's wait when they need the asker's code: its rule may let the round end early,
 * or the round has ended and its answers must be checked or fetched. Each owner acts on the latest note.
 */
import * as v from 'valibot';
import { invalid } from '../../../base/checks/arguments.ts';
import { encodeLarge } from '../../../base/encoding/codec.ts';
import { maxLargeValueBytes, valueBytes } from '../../../base/encoding/value-reference.ts';
import { isQuorateError, messageOf, QuorateError } from '../../../base/errors.ts';
import { HostLost } from '../../../base/forwarding.ts';
import { untilAborted } from '../../../base/runtime/waiting.ts';
import type { OrderingOptions } from '../../../protocols/store/options.ts';
import { encodeFailure } from '../../../work/workflows/failures.ts';
import { resendForever } from '../../../work/workflows/flow/claims.ts';
import type { Attendant } from '../../../work/workflows/flow/waits.ts';
import { isLargeValue, type Written } from '../../../work/workflows/journal/commands.ts';
import type { Execution } from '../../../work/workflows/run/execution.ts';
import { markSending } from '../../../work/workflows/run/spans.ts';
import type { RoundAnswer } from '../api/round.ts';
import { type AnyRule, answerOf, type Correction, type EndedRound, participantOf } from '../records/answers.ts';
import { loadAnswer, readParticipants } from '../records/reading.ts';
import { correctionOf, encodeJsonSchema } from '../records/schemas.ts';
import { asWritten, entriesToOpen } from '../validator/opening.ts';
import { type ParticipantView, type RoundNews, roundNewsSchema } from '../validator/replies.ts';
import type { RoundTerms } from './ask-arguments.ts';
import { locateParticipants, mayLackKeys } from './participants.ts';

interface CheckedAnswer {
  readonly participant: ParticipantView;
  readonly correction: Correction | undefined;
}

/** Returns the total weight at which the rule must be asked again, or undefined if its winner is certain. */
function thresholdOf(rule: AnyRule, answers: readonly RoundAnswer[]): number | undefined {
  const responded = answers.reduce((sum, { state, weight }) => (state === 'late' ? sum : sum + weight), 0);
  const needed = rule.needs?.(answers);
  if (typeof needed !== 'number' || !(needed >= 0))
    throw invalid(`The rule '${rule.name}' cannot end a round`, { needs: 'must return a number of at least 0' });
  return needed === 0 ? undefined : Math.min(responded + needed, Number.MAX_VALUE);
}

/** The answers become one value of the journal. This refuses them before they have filled the memory. */
function checkSize(name: string, participants: readonly ParticipantView[]): void {
  const bytes = participants.reduce((sum, { value }) => sum + (value === undefined ? 0 : valueBytes(value)), 0);
  if (bytes <= maxLargeValueBytes) return;
  const text = `The answers in the round '${name}' have ${bytes} bytes, and ${maxLargeValueBytes} is the limit. Ask fewer participants at once, or let them answer with a key to their data.`;
  throw new QuorateError('PAYLOAD_TOO_LARGE', text, { bytes, limit: maxLargeValueBytes });
}

export class OpenRound implements Attendant {
  readonly label: string;
  readonly #execution: Execution;
  readonly #terms: RoundTerms;
  /** The answers by the index of their participant, so that each is fetched and checked once. */
  readonly #checked = new Map<number, Promise<CheckedAnswer>>();
  #latest: RoundNews | undefined;

  constructor(execution: Execution, terms: RoundTerms) {
    this.label = `round ${terms.name}`;
    this.#execution = execution;
    this.#terms = terms;
  }

  open(call: number): void {
    const { run, halted } = this.#execution;
    const { services } = run.store;
    if (services === undefined || !mayLackKeys(this.#terms, services)) {
      this.#openUnlessPaused(call);
      return;
    }
    void this.#persist((within) => services.links.refresh(within)).then(
      () => this.#openUnlessPaused(call),
      (error) => halted.aborted || this.#fail(call, error),
    );
  }

  #openUnlessPaused(call: number): void {
    const write = (): void => {
      try {
        this.#write(this.#opening(call));
      } catch (error) {
        this.#fail(call, error);
      }
    };
    // A paused run begins no step, and so it asks nobody either.
    const resumed = this.#execution.pass('attempt');
    if (resumed === undefined) write();
    else void resumed.then(write);
  }

  onNote(call: number, note: unknown): void {
    // The owner writes notes too, for patches and for the marks of a client.
    if (!v.is(roundNewsSchema, note)) return;
    const execution = this.#execution;
    this.#latest = note;
    const isDue = (): boolean => this.#latest === note && execution.state.calls.waitingSince(call) !== undefined;
    void execution.send(async () => {
      if (!isDue()) return;
      try {
        const entries = await untilAborted(this.#replyTo(call, note), execution.halted.share());
        if (isDue()) this.#write(entries);
      } catch (error) {
        if (isQuorateError(error, 'STALE_TOKEN')) execution.stop(error);
        else if (!execution.halted.aborted && !(error instanceof HostLost)) this.#fail(call, error);
      }
    });
  }

  #opening(call: number): Written[] {
    const { name, participants, question, deadlineMs, schema, until } = this.#terms;
    const unanswered = participants.map((one): RoundAnswer => ({ ...participantOf(one), state: 'late' }));
    const threshold = until && thresholdOf(until, unanswered);
    const entries = entriesToOpen({
      call,
      label: this.label,
      name,
      home: this.#execution.run.store.home,
      trace: markSending(this.#execution, `ask ${name}`),
      ...locateParticipants(this.#terms, this.#execution.run.store.services),
      question,
      deadlineMs,
      schema: this.#jsonSchema(),
      isChecked: schema && true,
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
      const text = `The schema of the round '${name}' has no JSON Schema, so people cannot correct a wrong answer: ${messageOf(error)}`;
      this.#execution.run.store.warn?.(text);
      return undefined;
    }
  }

  async #replyTo(call: number, news: RoundNews): Promise<Written[]> {
    const { id, end } = news;
    const { until } = this.#terms;
    if (end !== undefined) return this.#closing(call, { id, end }, await this.#answersOf(news));
    // A deploy has removed the rule, so the round takes its full course.
    if (until === undefined) return [];
    const answers = (await this.#answersOf(news)).map(({ participant, correction }) =>
      answerOf(participant, correction),
    );
    const seen = answers.filter(({ state }) => state !== 'late').length;
    const threshold = thresholdOf(until, answers);
    if (threshold === undefined) return [asWritten({ kind: 'round', act: 'settles', call })];
    return [asWritten({ kind: 'round', act: 'awaits', call, seen, threshold })];
  }

  #closing(call: number, round: Pick<EndedRound, 'id' | 'end'>, checked: readonly CheckedAnswer[]): Written[] {
    const subject = `The result of the round '${this.#terms.name}'`;
    const corrections = checked.flatMap(({ correction }) => correction ?? []);
    const verdict = encodeLarge(subject, corrections);
    const ended: EndedRound = { ...round, seats: checked.map(({ participant }) => participant), verdict };
    return [
      asWritten({ kind: 'round', act: 'checks', call, value: verdict }),
      { kind: 'done', call, name: this.label, value: encodeLarge(subject, ended) },
    ];
  }

  async #answersOf({ id, seats: inNote, isChecked }: RoundNews): Promise<CheckedAnswer[]> {
    // The validators keep no verdict of a round that was opened without a schema.
    const schema = isChecked && this.#terms.schema;
    const { token, run } = this.#execution;
    const stored =
      inNote ?? (await this.#persist((within) => readParticipants(run.store.client, { id, token }, within)));
    checkSize(this.#terms.name, stored);
    return Promise.all(
      stored.map((participant, index) => {
        if (participant.value === undefined) return { participant, correction: undefined };
        const checking = this.#checked.get(index) ?? this.#check(participant, index, schema);
        this.#checked.set(index, checking);
        return checking;
      }),
    );
  }

  async #check(stored: ParticipantView, index: number, schema: RoundTerms['schema']): Promise<CheckedAnswer> {
    const { client } = this.#execution.run.store;
    const participant = isLargeValue(stored.value)
      ? await this.#persist((within) => loadAnswer(client, stored, within))
      : stored;
    const answer = participant.state === 'answered' ? participant.value : undefined;
    return { participant, correction: schema && answer && (await correctionOf(schema, index, answer)) };
  }

  #persist<T>(read: (within: OrderingOptions) => Promise<T>): Promise<T> {
    const { run, halted } = this.#execution;
    return run.store.client.retry(read, { ...resendForever, signal: halted.share() });
  }

  /** With `tries`, this counts like the failure of a step, so a rerun asks again. */
  #fail(call: number, error: unknown): void {
    this.#write([{ kind: 'failed', call, name: this.label, value: encodeFailure(error), tries: 1 }]);
  }

  #write(entries: readonly Written[]): void {
    for (const entry of entries) void this.#execution.write(entry);
  }
}
