import type { AgentId } from '../../../base/value.ts';

/**
 * Who is asked to vote, bid or arrive: an agent by its id, one that a search has found, or a person by the subject of
 * their token. In results, a person has the id `subject:SUBJECT`.
 */
export type Invitee =
  AgentId | { readonly id: AgentId; readonly zone?: string | undefined } | { readonly subject: string };
