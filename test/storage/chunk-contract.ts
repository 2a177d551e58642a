/** What every `ChunkStore` does. It imports nothing, because a page runs it from its source text. */
import type { ChunkStore } from '../../src/storage/chunk-store.ts';

/** Compares a store with a map through random steps, and throws at the first difference. `open` returns it again. */
export async function followsContract(open: () => Promise<ChunkStore>, seed: number, steps: number): Promise<number> {
  let state = seed;
  const below = (limit: number): number => {
    state = (Math.imul(state, 1664525) + 1013904223) >>> 0;
    return Math.floor((state / 2 ** 32) * limit);
  };
  const same = (what: string, found: unknown, wanted: unknown): void => {
    if (String(found) !== String(wanted)) throw new Error(`Seed ${seed}: ${what} is ${found}, and not ${wanted}.`);
  };
  const anyName = (): string => `${['', 'Z', 'a/', '~'][below(4)]}${below(12)}`;
  const model = new Map<string, Uint8Array>();
  let store = await open();
  for (let step = 0; step < steps; step++) {
    const [name, kind] = [anyName(), below(100)];
    if (kind < 45) {
      // A view in the middle of a larger buffer, as decoders make them.
      const bytes = Uint8Array.from({ length: [2, 3, 50, 9_000][below(4)]! }, () => below(256)).subarray(1, -1);
      store.put(name, bytes);
      model.set(name, bytes);
    } else if (kind < 80) {
      store.delete(name);
      model.delete(name);
    } else if (kind < 93) await undefined;
    else if (kind < 99) {
      await store.flush();
      same('queuedBytes', store.queuedBytes, 0);
      same('bytes >= content', store.bytes >= [...model.values()].reduce((sum, { length }) => sum + length, 0), true);
    } else {
      await Promise.all([store.close(), store.close()]);
      store = await open();
    }
    for (const one of [name, anyName()]) {
      same(`get(${one})`, store.get(one), model.get(one));
      same(`has(${one})`, store.has(one), model.has(one));
    }
    const [after, limit] = [below(4) === 0 ? '' : anyName(), [0, 1, 3, 100][below(4)]!];
    const names = [...model.keys()].filter((one) => one > after).sort();
    same(`names(${after}, ${limit})`, store.names(after, limit), names.slice(0, limit));
  }
  await store.close();
  return model.size;
}
