/** Wrappers around libp2p's connection encrypters. */
import type {
  AbortOptions,
  ConnectionEncrypter,
  MessageStream,
  SecureConnectionOptions,
  SecuredConnection,
  StreamMuxerFactory,
  Upgrader,
} from '@libp2p/interface';
import { UnexpectedPeerError } from '@libp2p/interface';
import { byteStream } from '@libp2p/utils';
import { GuardedConnection } from './connection.ts';
import { ProtocolChoice } from './protocol-choice.ts';

/** A factory that libp2p calls with its components. */
type Encryption<Components> = (components: Components) => ConnectionEncrypter;
type Direction = 'secureInbound' | 'secureOutbound';

export function encrypterOf(
  protocol: string,
  secure: (way: Direction, connection: MessageStream, options?: SecureConnectionOptions) => Promise<SecuredConnection>,
): ConnectionEncrypter {
  return {
    protocol,
    secureInbound: (connection, options) => secure('secureInbound', connection, options),
    secureOutbound: (connection, options) => secure('secureOutbound', connection, options),
  };
}

/**
 * Loads an encrypter when a connection first needs it, so that a node starts without it.
 * Data that arrives in the meantime is buffered in the connection.
 */
export function loadedWhenUsed<Components>(
  protocol: string,
  load: () => Promise<Encryption<Components>>,
): Encryption<Components> {
  return (components) => {
    let encrypter: ConnectionEncrypter | undefined;
    return encrypterOf(protocol, async (way, connection, options) => {
      const create = await load();
      encrypter ??= create(components);
      return encrypter[way](connection, options);
    });
  };
}

/**
 * Records on the connection that an unexpected peer answered, because libp2p passes on only the text of that error.
 *
 * Also answers a dialler that names its muxer only after the encryption handshake, as some implementations do.
 * libp2p would read an unlimited number of names from that peer, which is not admitted.
 */
export function guardedEncryption<Components extends { readonly upgrader: Upgrader }>(
  create: Encryption<Components>,
): Encryption<Components> {
  return (components) => {
    const encrypter = create(components);
    return encrypterOf(encrypter.protocol, async (way, connection, options) => {
      const secured = await encrypter[way](connection, options).catch((error: unknown) => {
        const isWrongPeer = error instanceof Error && error.name === UnexpectedPeerError.name;
        if (isWrongPeer && connection instanceof GuardedConnection) connection.wrongPeer = true;
        throw error;
      });
      const isSettled = secured.streamMuxer !== undefined || options?.skipStreamMuxerNegotiation === true;
      if (isSettled || way === 'secureOutbound') return secured;
      const muxers = components.upgrader.getStreamMuxers();
      return { ...secured, streamMuxer: await chosenMuxer(secured.connection, muxers, options) };
    });
  };
}

async function chosenMuxer(
  connection: MessageStream,
  muxers: ReadonlyMap<string, StreamMuxerFactory>,
  options: AbortOptions | undefined,
): Promise<StreamMuxerFactory> {
  const choice = new ProtocolChoice();
  const stream = byteStream(connection);
  for (;;) {
    const data = await stream.read(options);
    const heard = data === null ? undefined : choice.receive(data.subarray(), [...muxers.keys()]);
    if (heard === undefined) throw new Error('The peer did not agree on a muxer.');
    connection.send(heard.answer);
    const muxer = muxers.get(heard.protocol ?? '');
    if (muxer === undefined) continue;
    stream.unwrap();
    if (heard.rest.length > 0) connection.unshift(heard.rest);
    return muxer;
  }
}
