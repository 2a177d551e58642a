/** Lets single machines differ from the product: they serve wrong chunks, or keep their group in the last format. */
import { substitute } from './hooks.ts';
import { current } from './running.ts';

const exchange = await import('../../../../src/p2p/chunks/chunk-exchange.ts');
const format = await import('../../../../src/migrate/format-machine.ts');

function served(chunk: Uint8Array | undefined): Uint8Array | undefined {
  const { lies, world } = current().machine;
  if (!lies) return chunk;
  const some = chunk ?? world.rng.bytes(100);
  const at = world.rng.below(some.length);
  return [Uint8Array.from(some).with(at, some[at]! ^ 1), some.subarray(0, at), undefined, chunk][world.rng.below(4)];
}

// A seed must run alike on every commit.
substitute('src/base/commit.ts', { currentCommit: () => undefined });

substitute('src/p2p/chunks/chunk-exchange.ts', {
  ...exchange,
  ChunkExchange: class extends exchange.ChunkExchange {
    constructor(parts: ConstructorParameters<typeof exchange.ChunkExchange>[0]) {
      super({ ...parts, read: (...given) => served(parts.read(...given)) });
    }
  },
});

const isNewest = ({ name, version }: typeof format.formatMachine): boolean =>
  name === format.formatMachine.name && version === format.formatMachine.version;

substitute('src/migrate/format-machine.ts', {
  ...format,
  withFormatMachine: (machines: Parameters<typeof format.withFormatMachine>[0]) =>
    format.withFormatMachine(machines).filter((one) => !current().machine.isOld || !isNewest(one)),
});
