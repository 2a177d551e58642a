/**
 * libp2p's TLS (/tls/1.0.0), put together from the parts that `@libp2p/tls` exports. Its own `tls()` keeps the socket
 * and the certificates to itself, so no wrapper could add what certificate.ts adds.
 */
import { once } from 'node:events';
import { connect, createSecureContext, type SecureContext, TLSSocket } from 'node:tls';
import type { ConnectionEncrypter, MessageStream } from '@libp2p/interface';
import { PROTOCOL, type TLSComponents } from '@libp2p/tls';
import { toMessageStream, verifyPeerCertificate } from '@libp2p/tls/utils';
import { asError } from '../../base/errors.ts';
import type { Clock } from '../../base/runtime/clock.ts';
import { createCertificate, whyRefused } from './certificate.ts';
import { encrypterOf } from './encrypters.ts';
import { duplexOf } from './node-duplex.ts';

export function guardedTls(clock: Clock): (components: TLSComponents) => ConnectionEncrypter {
  return (components) => {
    let context: Promise<SecureContext> | undefined;
    return encrypterOf(PROTOCOL, async (way, connection, { signal, remotePeer: expected, ...options } = {}) => {
      const { privateKey, upgrader } = components;
      context ??= createCertificate(privateKey).then((pem) => createSecureContext({ ...pem, minVersion: 'TLSv1.3' }));
      const muxers = options.skipStreamMuxerNegotiation === true ? undefined : upgrader.getStreamMuxers();
      // ALPN chooses the muxer without an extra round trip. `libp2p` stands for none of them.
      const proposed = [...(muxers?.keys() ?? []), 'libp2p'];
      const socket = openSocket(connection, way === 'secureInbound', await context, proposed);
      try {
        await once(socket, 'secure', signal && { signal });
        const certificate = socket.getPeerX509Certificate();
        if (certificate === undefined) throw new Error('The peer sent no certificate.');
        const refusal = whyRefused(certificate, clock.wallNow());
        if (refusal !== undefined) throw new Error(refusal);
        const remotePeer = await verifyPeerCertificate(certificate.raw, expected);
        if (socket.destroyed) throw closedEarly();
        const streamMuxer = muxers?.get(socket.alpnProtocol || 'libp2p');
        return { remotePeer, connection: toMessageStream(connection, socket), ...(streamMuxer && { streamMuxer }) };
      } catch (error) {
        socket.destroy();
        connection.abort(asError(error));
        throw error;
      }
    });
  };
}

/** Starts the handshake. Until it is complete, every end of the connection is an `error` of the socket. */
function openSocket(
  below: MessageStream,
  isServer: boolean,
  secureContext: SecureContext,
  proposed: string[],
): TLSSocket {
  if (below.status !== 'open') throw closedEarly();
  const duplex = duplexOf(below);
  // No authority signs these certificates: the peer's own key does.
  const shared = { secureContext, rejectUnauthorized: false, ALPNProtocols: proposed };
  const socket = isServer
    ? new TLSSocket(duplex, { ...shared, isServer, requestCert: true })
    : connect({ ...shared, socket: duplex });
  const onClose = (): void => void socket.emit('error', closedEarly());
  socket.once('close', onClose).once('secure', () => socket.off('close', onClose));
  return socket.on('error', (error) => below.abort(error));
}

const closedEarly = (): Error => new Error('The connection closed within the TLS handshake.');
