/** This is apart from `owned-ids.ts` for the dashboard's page, which has no use for hashing. */

/** Returns the `agentInIds` of a durable call, or undefined for another run. */
export function agentOfRun(id: string): string | undefined {
  const slash = id.lastIndexOf('/');
  return id.indexOf('/') < slash && /^[^:]+:[^:]+$/.test(id.slice(slash + 1)) ? id.slice(0, slash) : undefined;
}
