/** Each validator follows the votes and auctions of other homes for the invitees of its group (`journal/invitees.ts`). */
import * as v from 'valibot';
import { reportUnless } from '../../../base/catching.ts';
import type { Value } from '../../../base/value.ts';
import { topics } from '../../../protocols/coordination/primitives/auctions/commands.ts';
import { decisionTopic } from '../../../protocols/coordination/primitives/proposals/commands.ts';
import { fetchRecord } from '../../../protocols/coordination/primitives/proposals/queries.ts';
import { type Following, isExpected, parseReply, type Store, unwrap } from '../../../protocols/store/store.ts';
import type { Home, Homes } from '../../homes/homes.ts';
import { type Invitee, inviteeSchema, inviteesPerPage, inviteesTopic } from '../journal/invitees.ts';
import { readTurn, type Turn } from './invitations.ts';
import { reportLoss } from './losses.ts';

/** Most agents answer within this time, and then cost the other home no reads. Milliseconds. */
const thinkMs = 1_000;
/** The intervals of the reads that make up for a lost event: of one vote or auction, and of the list. Milliseconds. */
const readMs = 10_000;
const listMs = 60_000;

const eventSchema = v.union([v.string(), inviteeSchema]);
const pageSchema = v.array(inviteeSchema);

export class InviteeDriver {
  readonly #homes: Homes;
  readonly #home: Home;
  readonly #onError: (error: unknown) => void;
  /** By the id of the run. */
  readonly #followed = new Map<string, Pick<Invitee, 'call'> & Pick<Following, 'stop'>>();
  readonly #listing: Following;

  constructor(homes: Homes, home: Home) {
    this.#homes = homes;
    this.#home = home;
    this.#onError = reportUnless(home.store.onError, 'following a vote or auction of another home', isExpected);
    this.#listing = home.store.client.follow({
      topics: [inviteesTopic],
      everyMs: listMs,
      read: (signal) => this.#list(signal),
      onEvent: (event) => this.#onEvent(event),
      onError: this.#onError,
    });
  }

  stop(): void {
    this.#listing.stop();
    for (const id of this.#followed.keys()) this.#forget(id);
  }

  async #list(signal: AbortSignal): Promise<void> {
    const { client } = this.#home.store;
    const next = (page: readonly Invitee[]): string | undefined => page[inviteesPerPage - 1]?.id;
    for await (const page of client.pages({ kind: 'invitees.list' }, pageSchema, next, { signal })) {
      signal.throwIfAborted();
      for (const invitee of page) this.#follow(invitee);
    }
  }

  #onEvent(event: Value): void {
    const news = parseReply(eventSchema, event);
    if (typeof news === 'string') this.#forget(news);
    else this.#follow(news);
  }

  #follow(invitee: Invitee): void {
    const { id, call, of, most, isGone } = invitee;
    const known = this.#followed.get(id);
    // A page of the list may be older than the last event.
    if (!isGone && known?.call[0] === call[0] && known.call[1] >= call[1]) return;
    known?.stop();
    let following: Following | undefined;
    const timer = this.#home.store.clock.after(most === undefined && !isGone ? thinkMs : 0, () => {
      following = this.#homes.at(of.home).store.client.follow({
        topics: [of.opening === undefined ? decisionTopic(of.id) : topics.auction(of.id)],
        everyMs: readMs,
        read: (signal) => this.#answerIfDue(invitee, signal),
        onError: this.#onError,
      });
    });
    const stop = (): void => {
      timer.cancel();
      following?.stop();
    };
    this.#followed.set(id, { call, stop });
  }

  async #answerIfDue(invitee: Invitee, signal: AbortSignal): Promise<void> {
    const { id, call, of } = invitee;
    const homes = this.#homes;
    const turn = homes.isForgotten(of.home) ? null : await turnOf(homes.at(of.home).store, invitee, signal);
    if (turn === undefined) return;
    const command = { kind: 'invitees.answer', id, call, minimum: turn ?? undefined };
    unwrap(await this.#home.store.client.repeat(command, { signal }));
    if (!signal.aborted) this.#forget(id);
  }

  #forget(id: string): void {
    this.#followed.get(id)?.stop();
    this.#followed.delete(id);
  }
}

async function turnOf(store: Store, { of, agent, most, isGone }: Invitee, signal: AbortSignal): Promise<Turn> {
  const { id, opening } = of;
  if (isGone) {
    await reportLoss(store, of, agent, signal);
    return null;
  }
  if (opening !== undefined) return readTurn(store, { id, opening, agent, most }, signal);
  return (await fetchRecord(store, id, { signal }))?.state === 'open' ? undefined : null;
}
