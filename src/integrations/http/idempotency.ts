/**
 * Runs a request with an `Idempotency-Key` at most once in the whole mesh, and answers its repeats.
 *
 * A record is stored before the operation runs, and gets the replies afterwards. A lock is held in between. So a record
 * without replies whose lock is free belongs to a request that was cut off, and that may or may not have had its
 * effect. It runs again only if the operation is `repeatable`.
 */
import { createHash, randomUUID } from 'node:crypto';
import { isLimitReached } from '../../base/access/limit-reached.ts';
import { agentInIds, answerEndsMap, answersMap } from '../../base/access/owned-ids.ts';
import { isQuorateError, messageOf } from '../../base/errors.ts';
import { isFields, tagged } from '../../control/json-form.ts';
import type { Fields, Input, Operation } from '../../control/operation.ts';
import type { HomeGroup, Lock, Mesh, StrongMap } from '../../index.ts';
import type { Settings } from './options.ts';
import { type Problem, Refusal, refusal } from './problems.ts';
import type { Replies, Reply } from './replies.ts';

export type KeySettings = Pick<Settings, 'keepKeysMs' | 'onError'>;

interface KeyRecord {
  /** The hash of the operation and its input. */
  readonly request: string;
  /** What `repeatable` gets. It is random, so that a key that has expired names a new task or run. */
  readonly id: string;
  /** `unused`: the operation was refused before it had any effect. */
  readonly state: 'begun' | 'unused' | 'answered';
  /** The agent that was called. When it is deleted, the validators remove the answer and set `isDeleted`. */
  readonly agent?: string | undefined;
  readonly isDeleted?: true;
  /** Its key in `answerEndsMap`. The agent's expiry deletes both, so that the next record of this key lasts as long. */
  readonly end?: string | undefined;
  readonly replies?: readonly Reply[];
  readonly problem?: Problem | undefined;
}

export interface KeyedRequest {
  readonly key: string;
  /** Each subject has keys of its own. */
  readonly subject: string | undefined;
  readonly agent: string | undefined;
  readonly operation: Operation;
  readonly input: Input<Fields>;
  run(input: Input<Fields>): Replies;
  describe(error: unknown): Problem;
  readonly onReplay: (() => void) | undefined;
}

const sweepEveryMs = 60_000;
const deletedAtOnce = 100;
/** No entry can hold more. */
const maxStoredCharacters = 64 * 1024 * 1024;

const hashOf = (text: string): string => createHash('sha256').update(text).digest('base64url');
const sorted = (_name: string, json: unknown): unknown =>
  isFields(json) ? Object.fromEntries(Object.entries(json).sort(([a], [b]) => (a < b ? -1 : 1))) : json;

const inFlight = (): Refusal =>
  refusal(409, 'CONFLICT', 'A request with this Idempotency-Key is in progress. Ask again to get its answer.', {
    reason: 'in-flight',
    retryAfterMs: 1_000,
  });

/** Returns what a failure says about the effect. After `NO_QUORUM`, an earlier step of the operation may have had one. */
function stateAfter({ code, status }: Problem): KeyRecord['state'] {
  const isRefused = ['NOT_DELIVERED', 'REJECTED', 'NO_MATCH', 'RATE_LIMITED', 'LIMIT_EXCEEDED'].includes(code);
  if (isRefused || (code === 'TIMED_OUT' && status === 409)) return 'unused';
  return status < 500 ? 'answered' : 'begun';
}

export class IdempotencyKeys {
  readonly #mesh: Mesh;
  readonly #coordination: HomeGroup['coordination'];
  readonly #prefix: string;
  readonly #settings: KeySettings;
  readonly #records: StrongMap<KeyRecord>;
  readonly #expiries: StrongMap<null>;
  #sweeper: NodeJS.Timeout | undefined;

  /** Keeps the keys with the validators of a zone or home, or with `''` with those of the whole mesh. */
  constructor(mesh: Mesh, coordination: HomeGroup['coordination'], zone: string, settings: KeySettings) {
    this.#mesh = mesh;
    this.#prefix = zone && `zone/${zone}/`;
    this.#coordination = coordination;
    this.#settings = settings;
    this.#records = coordination.map(this.#prefix + answersMap);
    this.#expiries = coordination.map(this.#prefix + answerEndsMap);
    this.#sweepLater();
    mesh.on('stopped', () => clearTimeout(this.#sweeper));
  }

  async *once(asked: KeyedRequest): Replies {
    const { operation, input, subject } = asked;
    const key = (subject === undefined ? '' : `${hashOf(subject)}.`) + hashOf(asked.key);
    const { timeoutMs: _, ...essence } = input;
    const request = hashOf(JSON.stringify([operation.name, tagged(essence)], sorted));
    const seen = await this.#records.get(key);
    if (seen !== undefined && seen.value.request !== request) {
      const detail = 'This Idempotency-Key was used for another request. Use a new key for each request.';
      throw refusal(422, 'ALREADY_EXISTS', detail, { reason: 'key-reused' });
    }
    if (seen?.value.isDeleted) {
      const detail = 'The agent was deleted, and with it the answer to this request. A new request needs a new key.';
      throw refusal(404, 'NOT_FOUND', detail, { reason: 'agent-deleted' });
    }
    if (seen?.value.state === 'answered') {
      asked.onReplay?.();
      yield* seen.value.replies ?? [];
      if (seen.value.problem !== undefined) throw new Refusal(seen.value.problem);
      return;
    }
    const lock = await this.#lock(key);
    try {
      const agent = asked.agent && agentInIds(asked.agent);
      const expiry = `${String(Date.now() + this.#settings.keepKeysMs).padStart(16, '0')} ${key}`;
      const end = seen === undefined ? expiry : seen.value.end;
      const record: KeyRecord = { request, id: seen?.value.id ?? randomUUID(), state: 'begun', agent, end };
      if (seen === undefined) await this.#expiries.set(expiry, null);
      // This fails if the former holder of the lock has changed the record since it was read.
      const { ok, version } = await this.#records
        .compareAndSet(key, seen?.version ?? 0, record, { subject })
        .catch(async (error: unknown) => {
          if (isLimitReached(error)) await this.#expiries.delete(expiry);
          throw error;
        });
      if (!ok) throw inFlight();
      const repeatable = operation.repeatable?.(input, record.id);
      if (seen?.value.state === 'begun' && repeatable === undefined) {
        const detail =
          'The first request with this Idempotency-Key ended without a stored answer, and may have had its effect. Find out whether it did, and use a new key to try again.';
        throw refusal(504, 'UNKNOWN_OUTCOME', detail, { reason: 'interrupted' });
      }
      yield* this.#recording(asked, repeatable ?? input, async (outcome) => {
        const isTraceless = outcome.state === 'unused' && seen === undefined && subject !== undefined;
        if (!isTraceless) return this.#records.set(key, { ...record, ...outcome }, { ifVersion: version, subject });
        // A client's refused request leaves nothing behind.
        await this.#records.delete(key, { ifVersion: version });
        return this.#expiries.delete(expiry);
      });
    } finally {
      await lock.release().catch((error) => this.#report('The lock of an Idempotency-Key was not released', error));
    }
  }

  async #lock(key: string): Promise<Lock> {
    try {
      return await this.#coordination.lock(`${this.#prefix}${answersMap}/${key}`, { wait: false });
    } catch (error) {
      throw isQuorateError(error, 'TIMED_OUT') && 'holder' in error.data ? inFlight() : error;
    }
  }

  async *#recording(
    asked: KeyedRequest,
    input: Input<Fields>,
    store: (outcome: Partial<KeyRecord>) => Promise<unknown>,
  ): Replies {
    const replies: Reply[] = [];
    let characters = 0;
    let problem: Problem | undefined;
    try {
      for await (const reply of asked.run(input)) {
        characters += reply.json?.length ?? 1;
        if (characters <= maxStoredCharacters) replies.push(reply);
        yield reply;
      }
    } catch (error) {
      problem = asked.describe(error);
    }
    const state = problem === undefined ? 'answered' : stateAfter(problem);
    const notStored = (why: unknown): void => {
      // A user who is at a limit must not fill the log. A conflict means that the agent or the user was erased.
      if (!isLimitReached(why) && !isQuorateError(why, 'CONFLICT'))
        this.#report(`The answer to '${asked.operation.name}' was not stored for its Idempotency-Key`, why);
    };
    // The client gets the answer even if it cannot be stored. Only a repeat then finds the outcome unknown.
    if (characters > maxStoredCharacters) notStored('it has more than 64 MiB');
    else if (state === 'answered') await store({ state, replies, problem }).catch(notStored);
    else if (state === 'unused' && replies.length === 0) await store({ state }).catch(notStored);
    if (problem !== undefined) throw new Refusal(problem);
  }

  #sweepLater(): void {
    this.#sweeper = setTimeout(
      async () => {
        // A home may be out of reach for days.
        const isAway = (error: unknown): boolean => this.#prefix !== '' && isQuorateError(error, 'NO_QUORUM');
        await this.#sweep().catch(
          (error) => isAway(error) || this.#report('Expired idempotency keys were not deleted', error),
        );
        if (this.#isRunning) this.#sweepLater();
      },
      Math.min(sweepEveryMs, this.#settings.keepKeysMs),
    ).unref();
  }

  /** Deletes the expired records of all nodes. */
  async #sweep(): Promise<void> {
    let due: string[] = [];
    const remove = async (entry: string): Promise<void> => {
      await this.#records.delete(entry.slice(entry.indexOf(' ') + 1));
      await this.#expiries.delete(entry);
    };
    for await (const { key } of this.#expiries.entries()) {
      if (!(Number.parseInt(key, 10) <= Date.now())) break;
      if (due.push(key) < deletedAtOnce) continue;
      await Promise.all(due.map(remove));
      due = [];
    }
    await Promise.all(due.map(remove));
  }

  get #isRunning(): boolean {
    return this.#mesh.status().state === 'running';
  }

  #report(what: string, cause: unknown): void {
    if (this.#isRunning) this.#settings.onError(new Error(`${what}: ${messageOf(cause)}`, { cause }));
  }
}
