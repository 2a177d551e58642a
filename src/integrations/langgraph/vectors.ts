/** The embeddings of a store's items, as little-endian 32-bit floats. */
import { type IndexConfig, InMemoryStore, type PutOperation } from '@langchain/langgraph-checkpoint';
import { QuorateError } from '../../base/errors.ts';

/** Returns the vectors of each item, from one call of the model. If that fails, each item has a call of its own. */
export function embed(index: IndexConfig, puts: readonly PutOperation[]): Promise<Uint8Array[]>[] {
  const together = embedTogether(index, puts);
  return puts.map(async (put, at) => {
    try {
      return (await together)[at] as Uint8Array[];
    } catch (error) {
      if (puts.length === 1) throw error;
      return (await embedTogether(index, [put])).flat();
    }
  });
}

async function embedTogether(index: IndexConfig, puts: readonly PutOperation[]): Promise<Uint8Array[][]> {
  const texts = await Promise.all(puts.map((put) => textsOf(index, put)));
  const distinct = [...new Set(texts.flat())];
  const vectors = distinct.length === 0 ? [] : await index.embeddings.embedDocuments(distinct);
  const byText = new Map(distinct.map((text, at) => [text, encode(vectors[at] ?? [], index.dims)]));
  return texts.map((some) => some.map((text) => byText.get(text) as Uint8Array));
}

/** Returns the texts that `InMemoryStore` would embed. */
async function textsOf(index: IndexConfig, put: PutOperation): Promise<string[]> {
  let found: string[] = [];
  const embedDocuments = async (texts: string[]): Promise<number[][]> => {
    found = texts;
    return texts.map(() => []);
  };
  const embeddings = { embedDocuments } as IndexConfig['embeddings'];
  await new InMemoryStore({ index: { ...index, embeddings } }).batch([put]);
  return found;
}

function encode(vector: readonly number[], dims: number): Uint8Array {
  if (vector.length !== dims) {
    const message = `The embeddings model returned ${vector.length} numbers for a text, but index.dims is ${dims}. Set dims to the size of the model's vectors.`;
    throw new QuorateError('INVALID_ARGUMENT', message);
  }
  const view = new DataView(new ArrayBuffer(4 * dims));
  for (const [at, number] of vector.entries()) view.setFloat32(4 * at, number, true);
  return new Uint8Array(view.buffer);
}

/** Returns the best cosine between the query and an item's vectors, or undefined if it has none. */
export function similarity(query: readonly number[], vectors: readonly Uint8Array[]): number | undefined {
  return vectors.length === 0 ? undefined : vectors.reduce((best, vector) => Math.max(best, cosine(query, vector)), -1);
}

function cosine(query: readonly number[], vector: Uint8Array): number {
  if (vector.length !== 4 * query.length) {
    const message = `An item was embedded with ${vector.length / 4} dimensions, and the query with ${query.length}. After changing the embeddings model, put the items again.`;
    throw new QuorateError('INVALID_ARGUMENT', message);
  }
  const view = new DataView(vector.buffer, vector.byteOffset, vector.length);
  let [product, ofQuery, ofVector] = [0, 0, 0];
  for (let at = 0; at < query.length; at++) {
    const one = query[at] as number;
    const other = view.getFloat32(4 * at, true);
    product += one * other;
    ofQuery += one * one;
    ofVector += other * other;
  }
  return product === 0 ? 0 : product / Math.sqrt(ofQuery * ofVector);
}
