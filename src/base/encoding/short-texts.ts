/** Reads short ASCII texts without a call into the runtime, which costs more than they do. */

/** Long enough for a node's id. */
export const shortText = 64;

/** A list for the characters of each length. */
const codes = Array.from({ length: shortText + 1 }, (_, length) => Array.from({ length }, () => 0));

/** Returns the text of at most `shortText` bytes at that position, or undefined if it is not ASCII. */
export function asciiText(bytes: Uint8Array, at: number, length: number): string | undefined {
  const units = codes[length] as number[];
  for (let index = 0; index < length; index++) {
    const byte = bytes[at + index] as number;
    if (byte > 0x7f) return undefined;
    units[index] = byte;
  }
  return String.fromCharCode.apply(undefined, units);
}
