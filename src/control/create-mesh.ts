/** Joins a node to the operations that it serves over its links. */
import type { Value } from '../base/value.ts';
import { type LoadOperations, type Mesh, startOnMachine } from '../node/mesh.ts';
import type { MeshOptions } from '../node/options.ts';

const loadOperations: LoadOperations = async (mesh) => (await import('./for-peers.ts')).operationsOf(mesh);

/**
 * Starts a node: standalone (`mode: 'local'`, the default), as a member of a mesh (`'cluster'`), or as a member that
 * also works offline (`'hybrid'`).
 *
 * Resolves when agents can be registered and called. In a cluster, that is when the node has joined through a bootstrap
 * peer, or when `membership.joinTimeoutMs` has passed. After a timeout the node keeps trying, and the `joinFailed`
 * event reports each failure.
 *
 * Rejects with:
 * - `INVALID_OPTIONS`, which lists every invalid field.
 * - `PORT_IN_USE`, `DATA_DIR_LOCKED`, `DATA_DIR_UNUSABLE` or `KEY_INVALID`.
 * - `WRONG_MESH`, `WRONG_VERSION`, `WRONG_NETWORK_KEY`, `NOT_ALLOWED` or `IDENTITY_IN_USE`, if all bootstrap peers
 *   reject this node.
 * - `WRONG_VERSION`, if this version of Node.js is too old.
 * - The reason of `signal`, if it aborts first.
 *
 * A failed start releases all resources of the node.
 *
 * @example
 * await using mesh = await createMesh({ mode: 'cluster', bootstrap: ['127.0.0.1:4700'] });
 */
export function createMesh<Custom = Record<string, Value>, Services = Record<string, unknown>>(
  options: MeshOptions<Custom, Services> = {},
): Promise<Mesh<Custom, Services>> {
  return startOnMachine(options, loadOperations, async (status, logger) =>
    (await import('./namesakes.ts')).warnOfNamesake(status, logger),
  );
}
