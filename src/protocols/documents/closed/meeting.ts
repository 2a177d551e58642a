/**
 * What two holders say to each other in a *meeting*. They `compare` their digests. For each document that differs, one
 * makes an `offer`, which the other answers with its state vector. A `swap` then carries the changes both ways.
 */
import * as v from 'valibot';
import { QuorateError } from '../../../base/errors.ts';
import {
  differences,
  type Item,
  itemsAfter,
  rangesSchema,
  summariesSchema,
  summarize,
} from '../../../crdt/documents/comparison.ts';
import { type DocumentCopy, Valid } from '../copies/document-copy.ts';
import { nameOfDocument } from '../parts.ts';
import { applyTo, type Changes, changesOf, type HeldDocuments } from './held-documents.ts';

const whole = v.pipe(v.number(), v.safeInteger(), v.minValue(0));
const generation = v.pipe(whole, v.maxValue(2 ** 52));
const bytes = v.custom<Uint8Array>((given) => given instanceof Uint8Array);
const changes = v.object({
  update: bytes,
  validThrough: whole,
  vector: bytes,
  digest: whole,
  position: v.optional(whole),
});

export const requestSchema = v.variant('kind', [
  v.object({ kind: v.literal('compare'), ranges: rangesSchema }),
  v.object({ kind: v.literal('offer'), name: nameOfDocument, generation, digest: v.optional(whole) }),
  v.object({ kind: v.literal('swap'), name: nameOfDocument, changes }),
]);
export type Request = v.InferOutput<typeof requestSchema>;

/** Without a vector, there is nothing to exchange. */
const offered = v.object({ generation, vector: v.optional(bytes) });
const swapped = v.object({ generation, changes: v.optional(changes) });

export type Ask = <Reply>(request: Request, reply: v.GenericSchema<unknown, Reply>) => Promise<Reply>;

/** The origin of the changes that a meeting has brought. */
export class OfHolder extends Valid {
  readonly peer: string;

  constructor(peer: string, validThrough: number) {
    super(validThrough);
    this.peer = peer;
  }
}

export interface MeetingParts<Peer> {
  readonly held: HeldDocuments;
  /** Whether both nodes may hold a document. */
  readonly isAllowed: (peer: Peer, name: string) => boolean;
  /** Whether the peer has said that it has a copy, or would take one. */
  readonly isWanted: (peer: Peer, name: string) => boolean;
}

/** It trusts its peer, as members do. A subclass for another peer guards `learn`, `give` and `take`. */
export class Meeting<Peer extends string> {
  readonly #peer: Peer;
  readonly #parts: MeetingParts<Peer>;
  /** The digests from which the peer's present comparison is answered. */
  #compared: Promise<readonly Item[]> | undefined;

  constructor(peer: Peer, parts: MeetingParts<Peer>) {
    this.#peer = peer;
    this.#parts = parts;
  }

  async *differences(ask: Ask): AsyncGenerator<string> {
    yield* differences(await this.#digests(), (ranges) => ask({ kind: 'compare', ranges }, summariesSchema));
  }

  async exchange(name: string, ask: Ask): Promise<void> {
    const { held } = this.#parts;
    if (!this.#takes(name)) return;
    const digest = await held.digestOf(name);
    const { generation, vector } = await ask(
      { kind: 'offer', name, generation: held.generationOf(name), digest },
      offered,
    );
    await this.learn(name, generation);
    if (vector === undefined || !this.#takes(name)) return;
    const ours = await held.read(name, (copy) => this.give(name, copy, vector));
    const theirs = await ask({ kind: 'swap', name, changes: ours }, swapped);
    await this.learn(name, theirs.generation);
    if (theirs.changes !== undefined) await this.#write(name, theirs.changes);
  }

  async answer(request: Request): Promise<unknown> {
    const { held, isAllowed } = this.#parts;
    if (request.kind === 'compare') {
      const isFirst = request.ranges.some(([after, through]) => after === '' && through === null);
      if (isFirst || this.#compared === undefined) this.#compared = this.#digests();
      const items = await this.#compared;
      return summarize(request.ranges, (after) => itemsAfter(items, after));
    }
    const { name } = request;
    if (!isAllowed(this.#peer, name)) return { generation: 0 };
    if (request.kind === 'offer') {
      await this.learn(name, request.generation);
      const differs = held.wants(name) && (await held.digestOf(name)) !== request.digest;
      const vector = differs ? await held.read(name, (copy) => copy.vector()) : undefined;
      return { generation: held.generationOf(name), vector } satisfies v.InferOutput<typeof offered>;
    }
    await this.#write(name, request.changes);
    const ours = held.wants(name)
      ? await held.read(name, (copy) => this.give(name, copy, request.changes.vector))
      : undefined;
    return { generation: held.generationOf(name), changes: ours } satisfies v.InferOutput<typeof swapped>;
  }

  protected learn(name: string, generation: number): Promise<void> {
    return this.#parts.held.learn(name, generation);
  }

  protected give(_name: string, copy: DocumentCopy, vector: Uint8Array): Changes {
    return changesOf(copy, vector);
  }

  protected take(_name: string, copy: DocumentCopy, { update, digest, position }: Changes, origin: OfHolder): void {
    if (!applyTo(copy, update, origin))
      throw new QuorateError('REJECTED', 'The copy was replaced during the exchange, which begins again.');
    // So the validators need not be asked what the peer has found out already.
    if (position !== undefined && copy.digest === digest) copy.notePosition(position);
  }

  #takes(name: string): boolean {
    const { held, isAllowed } = this.#parts;
    return held.wants(name) && isAllowed(this.#peer, name);
  }

  #digests(): Promise<Item[]> {
    const { held, isAllowed, isWanted } = this.#parts;
    return held.digests(held.names().filter((name) => isWanted(this.#peer, name) && isAllowed(this.#peer, name)));
  }

  async #write(name: string, changes: Changes): Promise<void> {
    const origin = new OfHolder(this.#peer, changes.validThrough);
    await this.#parts.held.write(name, origin, (copy) => this.take(name, copy, changes, origin));
  }
}
