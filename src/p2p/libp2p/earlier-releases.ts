/**
 * How earlier releases are recognised on a new connection. Release 40d65591 is admitted, and older ones are refused.
 *
 * All of them announce wire version 1 and the package version 0.1.0. Only 40d65591 has `/quorate/call/2`, but a node
 * offers that after admission, when it would take a refusal for a mere `bye`. It is also the first to answer libp2p's
 * ping, which it offers as soon as it has sent its hello. So that is asked for.
 */
import type { Connection } from '@libp2p/interface';
import type { Hello, Refusal } from '../admission/handshake.ts';
import { looksLikeText } from './dial-error.ts';
import { isMarked, nonceBytes } from './opening.ts';
import { isUnsupported, pingProtocol } from './protocol-choice.ts';
import { gateOf } from './protocol-gate.ts';
import { DialFailure } from './transport.ts';

/** Both nodes show the detail. The older one cuts it at 256 characters. */
const tooOld: Refusal = {
  type: 'refuse',
  code: 'WRONG_VERSION',
  detail:
    'the refused node runs a release before 40d65591, which cannot be upgraded one node at a time. Stop all nodes, upgrade them, and start them again',
};

/** Resolves with the refusal for a peer that is too old. Returns undefined if the peer need not be asked. */
export function checkRelease(theirs: Hello, connection: Connection): Promise<Refusal | undefined> | undefined {
  // Older releases have no transport with its own muxer. On one, a peer holds new streams until it has our decision.
  if (theirs.wireMax > 1 || gateOf(connection)?.hasOwnMuxer === true) return undefined;
  return connection.newStream(pingProtocol).then(
    (stream) => stream.close().then(() => undefined),
    (error: unknown) => (isUnsupported(error) ? tooOld : Promise.reject(error)),
  );
}

/**
 * Release 40d65591 answers a wrong network key only by hanging up. So the dial is repeated, with these pauses before the
 * first encrypted bytes. The key is blamed only if every connection outlasts its pause, and ends on those bytes.
 */
export const cipherDelaysMs: readonly number[] = [0, 50, 100, 200];

/** Returns whether a failed dial ended in that way. Later releases mark their nonce, and say that the key is wrong. */
export function mayHideWrongKey(error: unknown): boolean {
  if (!(error instanceof DialFailure) || error.connection === undefined) return false;
  const { hasCipher, bytesRead, first } = error.connection;
  return hasCipher && bytesRead === nonceBytes && !isMarked(first) && !looksLikeText(first);
}
