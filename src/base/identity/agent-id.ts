/** The forms of an agent's id. */
import type { AgentId } from '../value.ts';

const anyReplicaSuffix = '@*';

/** Returns the id that stands for any replica of a kind. No record has this id. */
export const anyReplicaOf = (kind: string): AgentId => kind + anyReplicaSuffix;

/** Returns the kind if the id stands for any of its replicas. */
export const kindOfReplicas = (id: AgentId): string | undefined =>
  id.endsWith(anyReplicaSuffix) ? id.slice(0, -anyReplicaSuffix.length) : undefined;

/** Returns the part of `KIND/KEY` before the slash, or '' for another id. */
export function kindOfId(id: AgentId): string {
  const slash = id.indexOf('/');
  return slash < 0 || slash === id.length - 1 ? '' : id.slice(0, slash);
}

/** Returns whether an agent has the id `KIND/KEY`, as all durable ones do. The key usually names a user or a case. */
export const hasKey = ({ id = '', kind }: { readonly id?: AgentId; readonly kind?: string | undefined }): boolean =>
  kindOfId(id) === kind;

/** Whether criteria name agents by `id` or `kind`. Only those may give a model a durable agent, as that is somebody's. */
export const namesAgents = (tests: readonly { readonly path: readonly string[]; readonly op: string }[]): boolean =>
  tests.some(({ path: [field], op }) => (field === 'id' || field === 'kind') && ['match', 'eq', 'in'].includes(op));
