/** Wrappers around libp2p's connection encrypters. */
import type { ConnectionEncrypter, MessageStream, SecureConnectionOptions, SecuredConnection } from '@libp2p/interface';
import { UnexpectedPeerError } from '@libp2p/interface';
import { GuardedConnection } from './connection.ts';

/** A factory that libp2p calls with its components. */
type Encryption<Components> = (components: Components) => ConnectionEncrypter;
type Way = 'secureInbound' | 'secureOutbound';

export function encrypterOf(
  protocol: string,
  secure: (way: Way, connection: MessageStream, options?: SecureConnectionOptions) => Promise<SecuredConnection>,
): ConnectionEncrypter {
  return {
    protocol,
    secureInbound: (connection, options) => secure('secureInbound', connection, options),
    secureOutbound: (connection, options) => secure('secureOutbound', connection, options),
  };
}

/**
 * Loads a rarely used encrypter when a connection first needs it, so that most processes never load it.
 * Data that arrives in the meantime is buffered in the connection.
 */
export function loadedWhenUsed<Components>(
  protocol: string,
  load: () => Promise<Encryption<Components>>,
): Encryption<Components> {
  return (components) =>
    encrypterOf(protocol, async (way, connection, options) => {
      const create = await load();
      return create(components)[way](connection, options);
    });
}

/**
 * Accepts only peers that negotiate the muxer during the encryption handshake. Otherwise libp2p would negotiate it
 * afterwards, and read an unlimited number of protocol names from a peer that is not admitted.
 */
export function withEarlyMuxer<Components>(create: Encryption<Components>): Encryption<Components> {
  return (components) => {
    const encrypter = create(components);
    return encrypterOf(encrypter.protocol, async (way, connection, options) => {
      const secured = await encrypter[way](connection, options);
      if (secured.streamMuxer !== undefined) return secured;
      const error = new Error('The peer did not agree on a muxer with the encryption.');
      secured.connection.abort(error);
      throw error;
    });
  };
}

/** Records on the connection that an unexpected peer answered. Libp2p passes on only the text of that error. */
export function notingWrongPeer<Components>(create: Encryption<Components>): Encryption<Components> {
  return (components) => {
    const encrypter = create(components);
    return encrypterOf(encrypter.protocol, async (way, connection, options) => {
      try {
        return await encrypter[way](connection, options);
      } catch (error) {
        const isWrongPeer = error instanceof Error && error.name === UnexpectedPeerError.name;
        if (isWrongPeer && connection instanceof GuardedConnection) connection.wrongPeer = true;
        throw error;
      }
    });
  };
}
