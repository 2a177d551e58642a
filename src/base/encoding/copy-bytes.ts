/** Up to this length, V8 keeps a byte array on its heap, and a loop is faster than making a view. */
const shortBytes = 64;

/** Copies `source` from `from` up to `to` into `target` at `at`. */
export function copyBytes(source: Uint8Array, from: number, to: number, target: Uint8Array, at: number): void {
  if (to - from > shortBytes) target.set(new Uint8Array(source.buffer, source.byteOffset + from, to - from), at);
  else for (let i = from; i < to; i++) target[at + i - from] = source[i] as number;
}
