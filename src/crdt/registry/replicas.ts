/** The id that stands for any replica of a kind. No record has it. */
import type { AgentId } from '../../base/value.ts';

const suffix = '@*';

export const anyReplicaOf = (kind: string): AgentId => kind + suffix;

/** Returns the kind if the id stands for any of its replicas. */
export const kindOfReplicas = (id: AgentId): string | undefined =>
  id.endsWith(suffix) ? id.slice(0, -suffix.length) : undefined;
