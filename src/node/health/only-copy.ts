/** What health says while one validator has the only copy of the agreed state, although other machines could have one. */
import { type Finding, warn } from '../../base/reporting/finding.ts';
import { printable } from '../../base/reporting/printable.ts';
import type { AwaitedCandidate, OrderingStatus } from '../../protocols/store/status.ts';

/** The reasons that need an operator come first. */
const explanations: Readonly<Record<AwaitedCandidate['reason'], readonly [why: string, advice: string]>> = {
  failed: ['cannot copy it', 'Follow the advice in that message, or start another host.'],
  old: ['runs an earlier release', 'Upgrade it.'],
  alone: [
    'waits for a third host',
    'Start the other hosts of the list: two validators would both have to run. The hosts of one home count as one.',
  ],
  silent: ['does not answer', 'Check that host, and the network to it.'],
  stuck: ['has stopped gaining on it', 'Check the disk of that host and the network to it, or pause the writers.'],
  outpaced: [
    'copies it more slowly than it changes',
    'Commands are slowed until the copy is done. If this lasts, write less, or check the network and the disks.',
  ],
  gaining: ['is copying it', 'There are three validators once the copies are done.'],
};

export function* ofOnlyCopy(
  { validators: [only], awaited = [] }: OrderingStatus,
  nameOf: (node: string) => string,
): Generator<Finding> {
  const worst = Object.entries(explanations).find(([name]) => awaited.some(({ reason }) => reason === name));
  if (only === undefined || worst === undefined) return;
  const each = awaited.map(
    ({ id, reason, failure }) => `${nameOf(id)} ${explanations[reason][0]}${failure ? ` (${failure})` : ''}`,
  );
  const found = `the only copy of the agreed state is on one validator, ${nameOf(only)}: ${each.sort().join('; ')}`;
  const [, [, advice]] = worst;
  yield warn('promotion', printable(found), `${advice} Until then, keep ${nameOf(only)} and its disk.`);
}
