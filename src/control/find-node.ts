/** Finds the node that a user means by a name, an id, or the beginning or end of an id. */
import { QuorateError } from '../base/errors.ts';
import { endOfId, type NodeId } from '../base/identity/node-id.ts';
import type { Mesh } from '../node/mesh.ts';
import { few } from './text.ts';

/** The number of members listed in an error. The rest are only counted. */
const maxNamed = 20;

/**
 * Finds `wanted` among the members and `others`, by name, display name (`nameOf`), id, id prefix or id suffix. A full
 * id takes precedence, because nodes choose their own names. Throws `NOT_FOUND` if no node matches, and
 * `INVALID_ARGUMENT` if several do.
 */
export function findNode({ membership }: Mesh, wanted: string, others: readonly NodeId[] = []): NodeId {
  const ids = [...new Set([...membership.members().map(({ id }) => id), ...others])];
  const named = (some: readonly NodeId[]): string =>
    few(
      some.map((id) => membership.nameOf(id)),
      maxNamed,
    );
  const isMeant = (id: NodeId): boolean =>
    [membership.get(id)?.name, membership.nameOf(id), endOfId(id)].includes(wanted) ||
    id.startsWith(wanted) ||
    id.endsWith(wanted);
  const matches = ids.includes(wanted as NodeId) ? [wanted as NodeId] : ids.filter(isMeant);
  const [first] = matches;
  if (first === undefined) {
    throw new QuorateError('NOT_FOUND', `No member is called '${wanted}'. There are ${named(ids)}.`, { wanted });
  }
  if (matches.length === 1) return first;
  throw new QuorateError('INVALID_ARGUMENT', `'${wanted}' could be any of ${named(matches)}. Use a full name or id.`, {
    wanted,
    matches,
  });
}
