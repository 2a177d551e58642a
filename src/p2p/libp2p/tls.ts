/**
 * libp2p's TLS (/tls/1.0.0) directly on the socket.
 *
 * libp2p's module puts a JavaScript stream between OpenSSL and the socket. Every record crosses it twice, and the bytes
 * it holds are lost when the connection closes. Its certificates are valid from one hour before their creation, so a
 * node whose clock is further ahead cannot connect. Here Node's TLS uses the socket directly, or the network key's
 * cipher on top of it. The wire format is the same.
 */
import type { X509Certificate } from 'node:crypto';
import type { Duplex } from 'node:stream';
import { connect, createSecureContext, type SecureContext, TLSSocket } from 'node:tls';
import type {
  ConnectionEncrypter,
  SecureConnectionOptions,
  SecuredConnection,
  StreamCloseEvent,
  StreamMuxerFactory,
  Upgrader,
} from '@libp2p/interface';
import { UnexpectedPeerError } from '@libp2p/interface';
import { peerIdFromString } from '@libp2p/peer-id';
import type { Identity } from '../../base/identity/identity.ts';
import type { Clock } from '../../base/runtime/clock.ts';
import { createCertificate, nodeOfCertificate } from './certificate.ts';
import { SocketConnection } from './connection.ts';
import { encrypterOf } from './encrypters.ts';

interface TlsComponents {
  readonly upgrader: Pick<Upgrader, 'getStreamMuxers'>;
}

export function directTls(identity: Identity, clock: Clock): (components: TlsComponents) => ConnectionEncrypter {
  const { certificate, privateKey } = createCertificate(identity);
  const secureContext = createSecureContext({
    cert: certificate,
    key: privateKey.export({ format: 'pem', type: 'pkcs8' }),
    minVersion: 'TLSv1.3',
    maxVersion: 'TLSv1.3',
  });
  return (components) =>
    encrypterOf('/tls/1.0.0', async (way, connection, options = {}) => {
      if (!(connection instanceof SocketConnection)) throw new Error('unreachable: there is no other transport');
      const isServer = way === 'secureInbound';
      const muxers = components.upgrader.getStreamMuxers();
      return handshake({ connection, isServer, secureContext, muxers, clock, options });
    });
}

interface Handshake {
  readonly connection: SocketConnection;
  readonly isServer: boolean;
  readonly secureContext: SecureContext;
  readonly muxers: Map<string, StreamMuxerFactory>;
  readonly clock: Clock;
  readonly options: SecureConnectionOptions;
}

async function handshake(parameters: Handshake): Promise<SecuredConnection> {
  const { connection, muxers, clock, options } = parameters;
  const secured = await agreed(parameters);
  const certificate = secured.getPeerX509Certificate();
  const node = certificate === undefined ? undefined : nodeOfCertificate(certificate, clock.wallNow());
  if (node === undefined) throw new Error(whyRefused(certificate, clock.wallNow()));
  if (options.remotePeer !== undefined && options.remotePeer.toString() !== node) {
    throw new UnexpectedPeerError(`Unexpected peer: ${node} answered.`);
  }
  const streamMuxer = typeof secured.alpnProtocol === 'string' ? muxers.get(secured.alpnProtocol) : undefined;
  const remotePeer = peerIdFromString(node);
  return streamMuxer === undefined ? { remotePeer, connection } : { remotePeer, connection, streamMuxer };
}

/** Resolves when both sides have agreed on their keys. A failure ends the connection. */
function agreed({ connection, isServer, secureContext, muxers, options: { signal } }: Handshake): Promise<TLSSocket> {
  return new Promise((resolve, reject) => {
    const onAbort = (): void => connection.abort(new Error('The TLS handshake took too long.'));
    const onClose = ({ error }: StreamCloseEvent): void => {
      removeListeners();
      reject(error ?? new Error('The connection closed within the TLS handshake.'));
    };
    const removeListeners = (): void => {
      signal?.removeEventListener('abort', onAbort);
      connection.removeEventListener('close', onClose);
    };
    signal?.addEventListener('abort', onAbort);
    connection.addEventListener('close', onClose);
    connection.useTls((base) => {
      const secured = wrap(base, isServer, secureContext, [...muxers.keys()]);
      return secured.once(isServer ? 'secure' : 'secureConnect', () => {
        removeListeners();
        resolve(secured);
      });
    });
  });
}

/** Creates the TLS socket. It negotiates the muxer through ALPN, which needs no extra round trip. */
function wrap(socket: Duplex, isServer: boolean, secureContext: SecureContext, muxers: string[]): TLSSocket {
  if (!isServer) return connect({ socket, secureContext, rejectUnauthorized: false, ALPNProtocols: muxers });
  return new TLSSocket(socket, {
    secureContext,
    rejectUnauthorized: false,
    requestCert: true,
    isServer: true,
    ALPNCallback: ({ protocols }) => muxers.find((each) => protocols.includes(each)),
  });
}

/** Explains a rejected certificate. Certificates cover all plausible times, so a date failure means a wrong clock. */
function whyRefused(certificate: X509Certificate | undefined, now: number): string {
  if (certificate === undefined || nodeOfCertificate(certificate, Date.parse(certificate.validFrom)) === undefined)
    return 'The certificate of the peer does not prove its identity.';
  return `The clock of this machine shows ${new Date(now).toISOString()}, but the certificate of the peer is valid from ${certificate.validFrom} to ${certificate.validTo}. Check the clocks of both machines.`;
}
