/** Reads mirrored maps for sites. Many sites ask the same at about the same time, and then share one read. */
import type * as v from 'valibot';
import { keepNewest } from '../../../../base/collections/maps.ts';
import { referenceIn } from '../../../../base/encoding/value-reference.ts';
import { storedSchema } from '../../../../protocols/coordination/primitives/atoms/map-reducer.ts';
import { type CommandClient, parseReply, unwrap } from '../../../../protocols/store/store.ts';
import { sharedReply } from '../../session/values.ts';
import type { Pattern } from '../patterns.ts';
import { checkCount, type Head } from '../protocol.ts';
import { headsPage, type MirrorQuery } from '../rows/requests.ts';

/** Enough for all pages of a map with 100,000 small entries. */
const maxAnswers = 512;

export class MapSource {
  readonly #client: CommandClient;
  readonly #answers = new Map<string, { readonly name: string; readonly answer: Promise<unknown> }>();
  /** The large values that are being sent, by hash. */
  readonly #values = new Map<unknown, { readonly reply: Promise<{ value: Uint8Array }>; readers: number }>();

  constructor(client: CommandClient) {
    this.#client = client;
  }

  onChange(map: string): void {
    for (const [key, { name }] of this.#answers) if (name === map) this.#answers.delete(key);
  }

  onGap(): void {
    this.#answers.clear();
  }

  /** Lists the maps of a pattern, and begins the logs of those that have none. */
  async list(pattern: Pattern): Promise<Head[]> {
    const [, start, isPrefix] = pattern;
    const all: Head[] = [];
    for await (const page of this.#client.pages(
      { kind: 'map.heads', start, isPrefix },
      headsPage,
      ({ next }) => next,
    )) {
      all.push(...page.heads.map(([name, head]): Head => ['maps', name, head]));
      checkCount(all.length);
      const names = page.heads.filter(([, head]) => head === 0).map(([name]) => name);
      if (names.length > 0) unwrap(await this.#client.repeat({ kind: 'map.track', names }));
    }
    if (all.some(([, , head]) => head === 0)) return this.list(pattern);
    // These heads may be newer than the last notice of a change, so cached pages may be stale. Drop them.
    for (const [, name] of all) this.onChange(name);
    return all;
  }

  read<Reply>(query: MirrorQuery & { name: string }, schema: v.GenericSchema<unknown, Reply>): Promise<Reply> {
    const key = JSON.stringify(query);
    const answer =
      this.#answers.get(key)?.answer ??
      this.#client
        .query(query)
        .then((given) => parseReply(schema, unwrap(given)))
        .catch((error: unknown) => {
          this.#answers.delete(key);
          throw error;
        });
    keepNewest(this.#answers, key, { name: query.name, answer }, maxAnswers);
    return answer as Promise<Reply>;
  }

  /** Yields one reply, with the present value of an entry. Sites share it until their last has received it. */
  async *entry(name: string, key: string): AsyncGenerator<{ readonly value?: Uint8Array }, void, void> {
    const found = unwrap(await this.#client.query({ kind: 'map.get', name, key }));
    if (found === undefined) return yield {};
    const [stored] = parseReply(storedSchema, found);
    const id = referenceIn(stored)?.hash ?? stored;
    const load = async (): Promise<{ value: Uint8Array }> => sharedReply({ value: await this.#client.load(stored) });
    const shared = this.#values.getOrInsertComputed(id, () => ({ reply: load(), readers: 0 }));
    shared.readers++;
    try {
      yield await shared.reply;
    } finally {
      if (--shared.readers === 0) this.#values.delete(id);
    }
  }
}
