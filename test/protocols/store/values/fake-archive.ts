/** An archive for every validator that starts while it exists. It copies each value as soon as that is used. */
import { vi } from 'vitest';
import { whenSettled } from '../../../../src/base/catching.ts';
import type { ValueReference } from '../../../../src/base/encoding/value-reference.ts';
import { QuorateError } from '../../../../src/base/errors.ts';
import { shapeOf } from '../../../../src/protocols/store/values/chunk-tree.ts';
import { GroupValues } from '../../../../src/protocols/store/values/group-values.ts';
import { assemble, type FetchChunks } from '../../../../src/protocols/store/values/tree-walk.ts';
import type { ValueArchive } from '../../../../src/protocols/store/values/value-archive.ts';

export class FakeArchive implements ValueArchive, Disposable {
  coldAfterMs = 5_000;
  state: 'up' | 'down' | 'hanging' = 'up';
  isOutrun = false;
  isLogRead = true;
  /** How often the top list of a value was fetched. */
  fetches = 0;
  readonly chunks = new Map<string, Uint8Array>();
  readonly #listed = new Set<string>();
  readonly #restore: () => void;
  awaits = (_: ValueReference): boolean => false;

  constructor() {
    const [archive, { replicatorFor }] = [this, GroupValues.prototype];
    const spy = vi.spyOn(GroupValues.prototype, 'replicatorFor').mockImplementation(function (this: GroupValues, kept) {
      const replicator = replicatorFor.call(this, { ...kept, archive });
      const { fetch } = replicator.source(new AbortController().signal);
      kept.values.listen((value) => {
        if (value.state === 'used') queueMicrotask(() => void whenSettled(archive.#copy(value, fetch)));
      });
      return replicator;
    });
    this.#restore = () => spy.mockRestore();
  }

  [Symbol.dispose](): void {
    this.#restore();
  }

  has({ hash }: ValueReference): boolean | undefined {
    return this.isLogRead ? this.#listed.has(hash) : undefined;
  }

  async confirm({ hash }: ValueReference): Promise<boolean> {
    await this.#reach();
    return this.chunks.has(hash);
  }

  fetcher(): FetchChunks {
    const named = new Set<string>();
    return async (hashes, onChunk) => {
      await this.#reach();
      for (const hash of hashes) {
        if (this.#listed.has(hash)) this.fetches += 1;
        const chunk = this.chunks.get(hash);
        if (chunk === undefined || (chunk[0] === 0 && !named.has(hash))) continue;
        for (const part of shapeOf(chunk)?.parts ?? []) named.add(part.hash);
        onChunk(hash, chunk);
      }
    };
  }

  onReset(): () => void {
    return () => {};
  }

  async #reach(): Promise<void> {
    if (this.state === 'down') throw new QuorateError('ARCHIVE_UNAVAILABLE', 'The store is down.');
    if (this.state === 'hanging') await new Promise(() => {});
  }

  async #copy(value: ValueReference, fetch: FetchChunks): Promise<void> {
    if (this.#listed.has(value.hash)) return;
    const copied = await assemble(value, (hashes, onChunk) =>
      fetch(hashes, (hash, chunk) => {
        this.chunks.set(hash, chunk);
        onChunk(hash, chunk);
      }),
    );
    if (typeof copied !== 'string') this.#listed.add(value.hash);
  }
}
