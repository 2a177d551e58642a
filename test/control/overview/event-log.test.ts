/** What people read afterwards. */
import { expect, it } from 'vitest';
import { QuorateError } from '../../../src/base/errors.ts';
import { EventLog } from '../../../src/control/overview/event-log.ts';
import type { Mesh } from '../../../src/index.ts';

it('tells of an address that does not answer once, and counts', () => {
  const listeners = new Map<string, (event: unknown) => void>();
  const on = (type: string, listener: (event: unknown) => void) => {
    listeners.set(type, listener);
    return () => undefined;
  };
  using log = new EventLog({ on, membership: { on } } as unknown as Mesh);
  const fails = (address: string, error: QuorateError): void => listeners.get('joinFailed')?.({ address, error });
  const silent = new QuorateError('PEER_UNREACHABLE', 'No process listens there.');
  for (const address of ['a', 'b', 'a', 'a']) fails(address, silent);
  fails('a', new QuorateError('WRONG_MESH', 'It is of another mesh.'));
  expect(log.latest.map(({ what, text, times }) => [what, text, times])).toEqual([
    ['a', 'does not answer', 3],
    ['b', 'does not answer', undefined],
    ['a', 'did not let this node in: It is of another mesh.', undefined],
  ]);
});
