/**
 * Tells the validators which workflows this node serves. While they fit into one command, each renewal lists them all.
 * Beyond that, the node keeps a catalog, whose changes it sends page by page.
 */

import * as v from 'valibot';
import type { Answer } from '../../../protocols/store/declare.ts';
import { parseReply, type Sent, type Store } from '../../../protocols/store/store.ts';
import { forEver } from '../journal/commands.ts';
import { accepted } from '../journal/refusals.ts';
import { maxServed } from '../journal/worker-commands.ts';
import { WorkerCatalog } from './catalog.ts';
import type { Definition } from './definitions.ts';

export interface OffersParts {
  readonly store: Store;
  readonly stopping: AbortSignal;
  readonly served: () => ReadonlySet<Definition>;
  /** Returns those of them that have this name. */
  readonly versionsOf: (workflow: string) => readonly Definition[];
  /** Returns the most runs of a definition that this node takes. */
  readonly limitOf: (definition: Definition) => number;
}

interface Registration {
  /** Returns a `journal.attend` without its workflows. */
  readonly attendance: () => Sent;
  readonly onError: (error: unknown) => void;
}

const answerSchema = v.union([v.number(), v.object({ date: v.number(), incomplete: v.number() })]);

export class Offers {
  /** Set while pages are being sent. It never rejects: after a failure, the next renewal goes on. */
  sending: Promise<void> | undefined;
  readonly #parts: OffersParts & Registration;
  #catalog: WorkerCatalog | undefined;
  /** Without a catalog: the spare slots of each definition, as last announced. */
  #listedSpare = new Map<Definition, number>();

  constructor(parts: OffersParts & Registration) {
    this.#parts = parts;
  }

  get areMany(): boolean {
    return this.#catalog !== undefined || this.#parts.served().size > maxServed;
  }

  /** True if what was announced last may stay valid while the worker rests. */
  get areSettled(): boolean {
    return this.#catalog?.isSettled ?? (!this.areMany && this.#listedSpare.values().every((spare) => spare > 0));
  }

  announcedSpareOf(definition: Definition): number {
    return this.#catalog?.announcedSpareOf(definition) ?? this.#listedSpare.get(definition) ?? 0;
  }

  /** Notes that the next `send` must announce this workflow. */
  onChanged(workflow: string): void {
    this.#catalog?.onChanged(workflow);
  }

  /** Notes that a workflow's spare slots or its limit may have changed, which can wait for the next renewal. */
  onTouched(workflow: string): void {
    this.#catalog?.onTouched(workflow);
  }

  /** Call it when the node serves nothing any more. The next `renewal` then withdraws all at once. */
  onLeaving(): void {
    this.#catalog?.beginEdition();
  }

  renewal(): Sent {
    const { attendance, served } = this.#parts;
    if (this.#catalog !== undefined) return { ...attendance(), serves: [], catalog: this.#catalog.position };
    const listed = [...served().values().take(maxServed)];
    this.#listedSpare = new Map(listed.map((definition) => [definition, this.#spareOf(definition)]));
    return this.#listing(listed, [...this.#listedSpare.values()]);
  }

  /** Takes the answer to a `renewal`, and returns the agreed date. */
  onRenewed(answer: Answer): number {
    const date = this.#read(answer);
    this.#catalog?.onRenewed();
    void this.send();
    return date;
  }

  /** Sends what a renewal cannot hold. Returns undefined if there is nothing. */
  send(): Promise<void> | undefined {
    if (this.#catalog?.hasPage ?? this.areMany) this.sending ??= this.#sendPages();
    return this.sending;
  }

  async #sendPages(): Promise<void> {
    const { store, stopping: signal, versionsOf, onError } = this.#parts;
    const { client } = store;
    try {
      this.#catalog ??= new WorkerCatalog({
        served: () => [...this.#parts.served()],
        versionsOf,
        spareOf: (definition) => this.#spareOf(definition),
      });
      while (this.#catalog.hasPage) {
        const page = this.#catalog.nextPage();
        const command = { ...this.#listing(page.served, page.spare), catalog: page.position, dropped: page.dropped };
        this.#read(await client.submit(command, { signal }));
        this.#catalog.onAnswered(page);
      }
    } catch (error) {
      onError(error);
    } finally {
      this.sending = undefined;
    }
  }

  #read(answer: Answer): number {
    const reply = parseReply(answerSchema, accepted(answer));
    if (typeof reply === 'number') return reply;
    if (reply.incomplete === this.#catalog?.position[0]) this.#catalog.beginEdition();
    return reply.date;
  }

  #spareOf({ slots }: Definition): number {
    return this.#parts.store.load?.isBusy ? 0 : slots.spare;
  }

  #listing(served: readonly Definition[], spare: readonly number[]): Sent {
    return {
      ...this.#parts.attendance(),
      serves: served.map(({ name, since, version, keepMs }) =>
        keepMs === undefined ? [name, since, version] : [name, since, version, Math.min(keepMs, forEver)],
      ),
      spare,
      limits: served.map(this.#parts.limitOf),
      namedKeys: served.map((_, index) => index),
    };
  }
}
