/** Programs that define a limit or a monitor of one name differently: `quorate doctor` says so on each node, for as long as it is so. */
import { expect, it } from 'vitest';
import { diagnose } from '../../../src/control/diagnosis/diagnosis.ts';
import type { Mesh } from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';

it('finds definitions that differ', async () => {
  await using mesh = await simulateMesh({ nodes: 2, seed: 4 });
  const [one, other] = mesh.nodes;
  const found = async (node: Mesh, check: string): Promise<readonly string[]> => {
    const all = await diagnose(node, { options: {} }, new AbortController().signal);
    return all.filter((finding) => finding.check === check && finding.level === 'warn').map((finding) => finding.found);
  };
  one.infrastructure.rateLimiter({ id: 'api', requestsPerSecond: 10 });
  one.infrastructure.monitor({ id: 'lag', metric: 'eventLoopLag', aggregation: 'p95' });
  other.infrastructure.rateLimiter({ id: 'api', requestsPerSecond: 20 });
  const monitor = other.infrastructure.monitor({ id: 'lag', metric: 'memory', aggregation: 'p95' });
  await mesh.advance(5_000);
  for (const node of mesh.nodes) {
    expect(await found(node, 'limits')).toEqual([
      expect.stringMatching(/'api' has different options on node .*requestsPerSecond/),
    ]);
    expect(await found(node, 'monitors')).toEqual([expect.stringContaining("'lag' measures something else on node-")]);
  }
  monitor[Symbol.dispose]();
  await mesh.advance(5_000);
  expect(await found(one, 'monitors')).toEqual([]);
});
