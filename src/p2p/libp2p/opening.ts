/** The first bytes of a connection. A peer that uses pnet starts with a nonce, any other with a fixed header. */

/** Length prefix, name and newline of `/multistream/1.0.0`, with which libp2p opens every conversation. */
export const multistreamHeader = new TextEncoder().encode('\x13/multistream/1.0.0\n');
/** What pnet sends first. */
export const nonceBytes = 24;
/** The end of the nonce of a node that answers a wrong key before it hangs up. The 20 bytes before it are random. */
export const nonceMark = Uint8Array.of(0x9c, 0x51, 0xe7, 0x01);

export type Opening = 'header' | 'nonce';

/** Returns what `bytes` start with, or undefined while they are only a part of the header. */
export function openingOf(bytes: Uint8Array): Opening | undefined {
  const start = bytes.subarray(0, multistreamHeader.length);
  if (start.some((byte, at) => byte !== multistreamHeader[at])) return 'nonce';
  return start.length === multistreamHeader.length ? 'header' : undefined;
}
