/** A validator or a host of `scale.ts`. It runs beside a build of the package, and answers with its processor time. */
import type * as Quorate from '../../src/index.ts';

process.on('disconnect', () => process.exit());
const { createMesh, defineAgent }: typeof Quorate = await import(new URL('dist/index.js', import.meta.url).href);
const mesh = await createMesh(JSON.parse(process.argv[2] ?? '') as Quorate.MeshOptions);

if (process.argv[3] === 'host') {
  mesh.agents.host(
    defineAgent({
      name: 'counter',
      home: 'spread',
      idleMs: 1_000,
      state: { count: 0 },
      actions: { add: ({ state }) => ++state.count },
    }),
  );
}

process.on('message', () => {
  const { user, system } = process.cpuUsage();
  process.send?.((user + system) / 1_000);
});
process.send?.(0);
