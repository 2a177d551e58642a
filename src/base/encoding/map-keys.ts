/**
 * Detects hash-flooding attacks on Maps. V8 hashes strings with a secret seed, but numbers and bigints without one. The
 * sender of a Map can therefore put all keys in one bucket, so that each insertion scans all earlier keys. In this way
 * 40,000 keys (half a megabyte) kept a process busy for half a minute.
 *
 * This file computes V8's hashes (`ComputeUnseededHash` and `ComputeLongHash` in its utils.h) before the Map is built.
 * Ordinary keys of any pattern share their bucket with one other key on average. The result depends only on the keys,
 * because all validators must agree on whether a command is valid.
 */
/** Fewer keys than this are cheap even if they all collide. */
const fewKeys = 64;
/** Maximum average number of comparisons per key. */
const maxShared = 8;

const double = new Float64Array(1);
const halves = new Uint32Array(double.buffer);
const [low, high] = new Uint8Array(new Uint16Array([1]).buffer)[0] === 1 ? [0, 1] : [1, 0];

/** Reports whether a Map with these keys would be far slower than one with ordinary keys. */
export function collide(keys: readonly unknown[]): boolean {
  if (keys.length < fewKeys) return false;
  // A power of two no larger than the number of buckets that the Map will have.
  const places = 2 ** (31 - Math.clz32(keys.length >>> 1));
  const taken = new Uint32Array(places);
  let compared = 0;
  for (const key of keys) {
    if (typeof key !== 'number' && typeof key !== 'bigint') continue;
    const place = hashOf(key) & (places - 1);
    compared += taken[place] as number;
    taken[place] = (taken[place] as number) + 1;
  }
  return compared > maxShared * keys.length;
}

/**
 * Maximum number of keys in a long-lived Map whose hashes share their last 12 bits. A million ordinary keys reach a
 * quarter of this.
 */
const maxAlike = 1_000;

/**
 * Reports whether a long-lived Map has too many colliding keys. This is less exact than `collide`, but removing keys
 * never makes it true. So a node that inserted colliding keys cannot prevent others from deleting.
 */
export function isCrowded(keys: Iterable<unknown>): boolean {
  const alike = new Uint16Array(4_096);
  for (const key of keys) {
    if (typeof key !== 'number' && typeof key !== 'bigint') continue;
    const end = hashOf(key) & 4_095;
    alike[end] = (alike[end] as number) + 1;
    if ((alike[end] as number) > maxAlike) return true;
  }
  return false;
}

function hashOf(key: number | bigint): number {
  if (typeof key === 'bigint') {
    const magnitude = BigInt.asUintN(64, key < 0n ? -key : key);
    return hashOfLong(Number(magnitude >> 32n), Number(magnitude & 0xffff_ffffn));
  }
  if ((key | 0) === key) return hashOfInteger(key);
  double[0] = key;
  return hashOfLong(halves[high] as number, halves[low] as number);
}

/** Thomas Wang's hash of 32 bits. */
function hashOfInteger(key: number): number {
  let hash = ~key + (key << 15);
  hash ^= hash >>> 12;
  hash += hash << 2;
  hash ^= hash >>> 4;
  hash = Math.imul(hash, 2057);
  return hash ^ (hash >>> 16);
}

/** Thomas Wang's hash of 64 bits to 32, in two halves. */
function hashOfLong(upper: number, lower: number): number {
  // hash = ~hash + (hash << 18)
  let sum = (~lower >>> 0) + ((lower << 18) >>> 0);
  let h = (~upper + ((upper << 18) | (lower >>> 14)) + (sum > 0xffff_ffff ? 1 : 0)) >>> 0;
  let l = sum >>> 0;
  // hash ^= hash >>> 31
  l = (l ^ ((h << 1) | (l >>> 31))) >>> 0;
  h = (h ^ (h >>> 31)) >>> 0;
  // hash *= 21
  sum = l * 21;
  h = (Math.imul(h, 21) + Math.floor(sum / 0x1_0000_0000)) >>> 0;
  l = sum >>> 0;
  // hash ^= hash >>> 11
  l = (l ^ ((h << 21) | (l >>> 11))) >>> 0;
  h = (h ^ (h >>> 11)) >>> 0;
  // hash += hash << 6
  sum = l + ((l << 6) >>> 0);
  h = (h + ((h << 6) | (l >>> 26)) + (sum > 0xffff_ffff ? 1 : 0)) >>> 0;
  l = sum >>> 0;
  // hash ^= hash >>> 22, of which only the lower half is needed
  return l ^ ((h << 10) | (l >>> 22));
}
