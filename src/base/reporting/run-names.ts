/**
 * The names that people read for the runs in which an agent votes or bids. Their methods are `$vote` and `$bid`, and
 * their ids have a digest in place of that. Programs know both, so storage and JSON keep them.
 */

/** What `runIdOf` makes of `$vote` and `$bid`, and its readable spelling. No stored key begins with `+`. */
const spellings = [
  ['/~1155c2e2b23fee0d342859e8d93528e2:', '/vote:+'],
  ['/~51de8e0afa12230e4cca6a94cc4d9274:', '/bid:+'],
] as const;

const hiddenMethod = /(?<=^|\.)\$(?=(?:vote|bid|onDelete|background)(?:\.start)?$)/;

/** Returns the name of a workflow that the hosts of a kind define beside it. */
export const workflowOfKind = (kind: string, name: 'onDelete' | 'background'): string => `${kind}.$${name}`;
export const isWorkflowOfKind = (workflow: string): boolean => /\.\$(?:onDelete|background)$/.test(workflow);

/** Spells the ids in a text with the names of their methods, as in `judge/ada/vote:+3d4e…`. */
export const withReadableIds = (text: string): string =>
  spellings.reduce((spelled, [stored, readable]) => spelled.replaceAll(stored, readable), text);

/** Returns the id under which a run is stored, given either spelling. */
export function storedRunId(id: string): string {
  if (!/:\+[\da-f]{32}(\/|$)/.test(id)) return id;
  return spellings.reduce((spelled, [stored, readable]) => spelled.replace(readable, stored), id);
}

/** Names a workflow or a method as the agent's definition does: `judge.vote`. */
export const nameOfWorkflow = (workflow: string): string => workflow.replace(hiddenMethod, '');

/** The inverse of `nameOfWorkflow`. An action or a workflow may also have the given name itself. */
export const hiddenWorkflow = (name: string): string => name.replace(/\.(?=vote$|bid$|onDelete$|background$)/, '.$');
