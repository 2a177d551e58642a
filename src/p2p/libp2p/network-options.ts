/** The options of a `Libp2pNetwork`, and the hello that follows from them. */
import type { Meter } from '@opentelemetry/api';
import { QuorateError } from '../../base/errors.ts';
import type { Identity } from '../../base/identity/identity.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import { type Clock, realRng } from '../../base/runtime/clock.ts';
import { type Hello, maxNameLength, wireVersions } from '../handshake/hello.ts';
import type { Libp2pOptions } from '../libp2p-options.ts';

export interface Libp2pNetworkOptions {
  readonly identity: Identity;
  /** Nodes of different meshes refuse each other. 1 to 128 characters. */
  readonly meshName: string;
  /** The version of the quorate package, sent to peers for their error messages. */
  readonly version: string;
  /** The node's start counter, which strictly increases across restarts (`nextEpoch`). */
  readonly epoch: number;
  /** Pre-shared key of the mesh, 64 hexadecimal digits. Default: none. */
  readonly networkKey?: string;
  /** The only peers to admit. Default: all. */
  readonly allow?: readonly NodeId[];
  readonly wireVersions?: { readonly min: number; readonly max: number };
  /** The most peers connected at a time. Default 1,024. Each uses about 0.3 MB. */
  readonly maxConnections?: number;
  readonly clock?: Clock;
  /** Multiaddrs to listen on, `/ip4/127.0.0.1/tcp/0` for any free port. Empty: dials only. */
  readonly listen: readonly string[];
  /** Multiaddrs to announce to other nodes, for a node behind NAT. Default: the listen addresses. */
  readonly announce?: readonly string[];
  /** Whether members can reach others through this node. Default: when it listens. */
  readonly relay?: boolean;
  /** The application's modules. Default: none. */
  readonly libp2p?: Libp2pOptions;
  /** Receives libp2p's metrics. */
  readonly meter?: Meter | undefined;
  /** Receives the exceptions that listeners, handlers and validators throw. */
  readonly onError: (error: unknown, where: string) => void;
}

export function isRelay({ relay = true, listen, announce = [] }: Libp2pNetworkOptions): boolean {
  return relay && listen.length + announce.length > 0;
}

export function helloOf(options: Libp2pNetworkOptions): Hello {
  const { meshName: mesh, version, epoch, wireVersions: { min, max } = wireVersions } = options;
  const hello = { wireMin: min, wireMax: max, mesh, version, instance: realRng.bytes(16), epoch };
  return isRelay(options) ? { ...hello, relays: true } : hello;
}

export function checkMeshName(meshName: string): void {
  if (meshName.length > 0 && meshName.length <= maxNameLength) return;
  const text = `A mesh name must have 1 to ${maxNameLength} characters; this one has ${meshName.length}.`;
  throw new QuorateError('INVALID_OPTIONS', text, { option: 'meshName', length: meshName.length });
}
