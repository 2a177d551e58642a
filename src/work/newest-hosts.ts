/**
 * Chooses the hosts for a long step that must be repeated. A rolling deploy stops the old hosts and keeps the new ones,
 * and nothing but their age tells them apart. Long after a deploy all are about as old, so none is preferred. Pure.
 */

/** Hosts that a deploy starts together are not ready at the same moment, and their clocks differ. Milliseconds. */
const togetherMs = 60_000;

/** Returns the hosts that have served for at most a minute, or at most twice as long as the newest. */
export function newestOf<Host>(hosts: readonly Host[], ageMsOf: (host: Host) => number): readonly Host[] {
  const mostMs = Math.max(togetherMs, 2 * Math.min(...hosts.map(ageMsOf)));
  return hosts.filter((host) => ageMsOf(host) <= mostMs);
}
