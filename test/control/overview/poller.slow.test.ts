import { expect, it, vi } from 'vitest';
import { gatherFacts } from '../../../src/control/facts.ts';
import { watchOverview } from '../../../src/control/overview/poller.ts';
import { createMesh } from '../../../src/index.ts';

it('shows a poll that fails as a concern, until it succeeds again', async () => {
  await using mesh = await createMesh({ logLevel: 'silent' });
  using facts = gatherFacts(mesh, {});
  const watching = new AbortController();
  const changes = watchOverview(mesh, facts, watching.signal);
  const untilShown = async (isShown: boolean): Promise<string | undefined> => {
    for (;;) {
      const { concerns } = (await changes.next()).value ?? {};
      const found = concerns?.find(({ what }) => what.includes('out of date'));
      if (concerns !== undefined && (found !== undefined) === isShown) return found?.what;
    }
  };
  await untilShown(false);
  const broken = vi.spyOn(facts.events, 'latest', 'get').mockImplementation(() => {
    throw new TypeError('a bug');
  });
  expect(await untilShown(true)).toBe('This node cannot be read, so the overview is out of date: a bug');
  broken.mockRestore();
  await untilShown(false);
  watching.abort();
  await changes.return();
});
