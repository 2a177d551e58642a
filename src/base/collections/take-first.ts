/** Reads at most `count` items, which must be at least 1, and then closes the iterable without asking for more. */
export async function takeFirst<T>(items: AsyncIterable<T>, count: number): Promise<T[]> {
  const first: T[] = [];
  for await (const item of items) if (first.push(item) === count) break;
  return first;
}
