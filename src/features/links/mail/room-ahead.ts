/**
 * Asks for room before a batch is stored, where the validators' own check would come too late: after its large values
 * have been uploaded, or in a further home, whose channel from the root all links share.
 */
import { ignoring } from '../../../base/catching.ts';
import { storedApart } from '../../../base/encoding/value-reference.ts';
import { isRetryable, parseReply } from '../../../protocols/store/store.ts';
import type { Homes } from '../../../work/homes/homes.ts';
import { kindAbove } from '../../../work/host-lists.ts';
import { accepted, type Batch, type FromLink, type LinkRoom, linkRoom } from '../../messages/channels/commands.ts';
import { inputsIn, sizeOf } from '../../messages/channels/from-link.ts';
import { beyondRoom } from '../../messages/channels/room.ts';

/** The messages for a home that does not answer in this time wait in the root, within the link's room there. */
const answerMs = 2_000;

export class RoomAhead {
  readonly #homes: Homes;
  /** The last check of each peer, while it is under way. */
  readonly #checks = new Map<string, Promise<unknown>>();

  constructor(homes: Homes) {
    this.#homes = homes;
  }

  /** Rejects with `LIMIT_EXCEEDED`, or adds the room in further homes to the batch. A peer's batches keep their order. */
  async check(to: string, batch: Batch, signal: AbortSignal): Promise<Batch> {
    const link = batch.link as FromLink;
    const checking = this.#check(to, batch, link, signal);
    const inTurn = Promise.allSettled([this.#checks.get(link.peer), checking]).then(() => undefined);
    this.#checks.set(link.peer, inTurn);
    await inTurn;
    if (this.#checks.get(link.peer) === inTurn) this.#checks.delete(link.peer);
    return checking;
  }

  async #check(to: string, batch: Batch, link: FromLink, signal: AbortSignal): Promise<Batch> {
    const byHome = Map.groupBy(batch.envelopes, ({ receiver }) => this.#homeOf(receiver) ?? to);
    byHome.delete(to);
    if (inputsIn(batch.envelopes).some((input) => storedApart.has(input))) byHome.set(to, batch.envelopes);
    const checks = Array.from(byHome, async ([home, envelopes]) => {
      const sizes = inputsIn(envelopes).map(sizeOf);
      const room = sizes.length === 0 ? undefined : await this.#ask(home, link, signal).catch(ignoring(isRetryable));
      const refusal = room && beyondRoom(room, link.peer, sizes);
      if (refusal !== undefined) accepted(refusal);
      return room === undefined || home === to ? [] : [room.backlog];
    });
    const rooms = (await Promise.all(checks)).flat();
    if (rooms.length === 0) return batch;
    return { ...batch, link: { ...link, roomAhead: Math.min(...rooms) } };
  }

  #homeOf(agent: string): string | undefined {
    const homes = this.#homes;
    if (!homes.hasRoot) return undefined;
    return (
      homes.known(agent)?.name ?? (homes.schemeOf(kindAbove(agent)) === 'spread' ? homes.likely(agent) : undefined)
    );
  }

  async #ask(home: string, { peer, main }: FromLink, signal: AbortSignal): Promise<LinkRoom | undefined> {
    if (this.#homes.isForgotten(home)) return undefined;
    const { client } = this.#homes.at(home).store;
    const options = { signal, timeoutMs: answerMs };
    client.requireReach();
    return parseReply(linkRoom, accepted(await client.query({ kind: 'channels.room', peer, main }, options)));
  }
}
