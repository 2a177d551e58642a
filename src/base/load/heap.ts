/** Keeps a process from taking on more stored work than its heap can hold. */
import { heapLimitBytes, heapUsedBytes } from '../runtimes.ts';

/** An agent with a running call takes about 50 KB, before its own data. */
const bytesEach = 128 * 1024;

/**
 * Returns whether `count` agents or calls have filled this share of the heap. The measure alone would also count garbage
 * and the application's data, and the number alone would hold back light work that fits.
 */
export function fillsHeap(count: number, share: number): boolean {
  const allowedBytes = share * heapLimitBytes();
  return count * bytesEach > allowedBytes && heapUsedBytes() > allowedBytes;
}
