/** A session of a coding agent, with a fake connection to its node. */
import { expect, it, vi } from 'vitest';
import type { ControlClient } from '../../../src/control/client.ts';
import { CodingSession } from '../../../src/integrations/sessions/session.ts';

it('closes a connection that was still being opened when the session ended', async () => {
  const close = vi.fn();
  const client = { close, request: async () => null } as unknown as ControlClient;
  const session = new CodingSession({ agent: 'ada', owner: 'ada' }, async () => client);
  const asking = session.ask('claims');
  session.close();
  await asking;
  expect(close).toHaveBeenCalled();
});
