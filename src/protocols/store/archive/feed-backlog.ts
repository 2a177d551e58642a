/** Supervised agents live in feeds, outside the agreed state. So the archive copies that part of a node's journal. */
import type { NodeId } from '../../../base/identity/node-id.ts';
import { isBefore, type Position } from '../../../crdt/feeds/replicas.ts';
import type { JournalSource, NamedValue } from '../../replication/feed-journal.ts';
import type { ArchivedFeeds } from './format.ts';

type Heads = ReadonlyMap<NodeId, Position>;

/** Changes of a feed within this many milliseconds count as one. */
const gatherMs = 250;
const maxChanges = 64;

const lacks = (archived: Heads, author: NodeId, head: Position): boolean => {
  const known = archived.get(author);
  return known === undefined || isBefore(known, head);
};

export interface TakenFeeds {
  readonly feeds: ArchivedFeeds;
  readonly named: readonly NamedValue[];
  /** Call it once the entry is written. */
  readonly onWritten?: () => void;
}

export class FeedBacklog {
  readonly #journal: JournalSource | undefined;
  readonly #keepsFeeds: boolean;
  /** Oldest first, on the monotonic clock. */
  readonly #changes = new Map<NodeId, { readonly at: number; head: Position }[]>();
  /** The journal's count of rewrites when this node last archived all feeds. */
  #rewrites = -1;

  /** A snapshot of a part without feeds does not claim to have them whole, which tells a restore what the part is. */
  constructor(journal: JournalSource | undefined, keepsFeeds = true) {
    this.#journal = journal;
    this.#keepsFeeds = keepsFeeds;
  }

  /** When the oldest change was made that the archive lacks, or Infinity. */
  get since(): number {
    return Math.min(...this.#changes.values().map(([first]) => first?.at ?? Number.POSITIVE_INFINITY));
  }

  /** Returns a function that ends the watch. */
  watch(now: () => number, onChange: () => void): (() => void) | undefined {
    const note = (author: NodeId, head: Position): void => {
      const changes = this.#changes.get(author) ?? [];
      const last = changes.at(-1);
      if (last !== undefined && (now() - last.at < gatherMs || changes.length === maxChanges)) last.head = head;
      else changes.push({ at: now(), head });
      this.#changes.set(author, changes);
      onChange();
    };
    for (const [author, head] of this.#journal?.heads() ?? []) note(author, head);
    return this.#journal?.watch(note);
  }

  trim(archived: Heads): void {
    const kept = this.#journal?.heads();
    for (const [author, changes] of this.#changes) {
      const open = kept?.has(author) === true ? changes.filter(({ head }) => lacks(archived, author, head)) : [];
      if (open.length === 0) this.#changes.delete(author);
      else this.#changes.set(author, open);
    }
  }

  /** Returns the feeds for the next entry. */
  take(archived: Heads, isSnapshot: boolean): TakenFeeds {
    const journal = this.#journal;
    if (journal === undefined)
      return { feeds: { areWhole: isSnapshot && this.#keepsFeeds, heads: [], envelopes: [] }, named: [] };
    const named = journal.namedValues();
    const { rewrites } = journal;
    // Only a rewrite drops feeds.
    const areWhole = isSnapshot || rewrites !== this.#rewrites;
    const known: Heads = areWhole ? new Map() : archived;
    const heads = [...journal.heads()]
      .filter(([author, head]) => lacks(known, author, head))
      .map(([author, { epoch, seq }]) => ({ author, epoch, seq }));
    const news = heads.flatMap(({ author }) => journal.envelopesAfter(author, known.get(author)));
    const envelopes = areWhole ? [...journal.formerEnvelopes(), new Uint8Array(0), ...news] : news;
    const onWritten = (): void => {
      this.#rewrites = rewrites;
    };
    return { feeds: { areWhole, heads, envelopes }, named, onWritten };
  }
}
