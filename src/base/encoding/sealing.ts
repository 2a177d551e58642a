/** Authenticated encryption, as the formats of files see it. `context` names the place of the bytes. */
export interface Sealing {
  seal(bytes: Uint8Array, context: string): Uint8Array;
  /** Returns undefined if the bytes have changed, or belong elsewhere. */
  open(sealed: Uint8Array, context: string): Uint8Array | undefined;
}
