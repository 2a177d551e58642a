/** The office, a device, or many stand-ins for devices. It runs beside a build of the package. */
import type * as Quorate from '../../src/index.ts';
import { serve } from '../fleet/serve.ts';

const { createMesh, defineAgent }: typeof Quorate = await import(new URL('dist/index.js', import.meta.url).href);

/** Both kinds do the same, so that their calls differ only in the path. */
const counterOf = (name: string, home?: 'byKey') =>
  defineAgent({
    name,
    ...(home && { home }),
    state: { count: 0 },
    actions: { count: ({ state }) => ++state.count },
  });
const kinds = { ledger: counterOf('ledger'), till: counterOf('till', 'byKey') };

const grant = { agents: [{ name: 'ledger/{site}', methods: ['count'] }] };

const meshes: Quorate.Mesh[] = [];
const own = () => meshes[0] as Quorate.Mesh;

const functions = {
  async start(directory: string, options: Quorate.MeshOptions): Promise<void> {
    process.env['QUORATE_STATE_DIR'] = directory;
    process.env['QUORATE_RUNTIME_DIR'] = `${directory}-run`;
    const mesh = await createMesh({ logLevel: 'error', ...options });
    mesh.agents.host(options.mode === 'cluster' ? kinds.ledger : kinds.till);
    meshes.push(mesh);
  },
  async found(): Promise<void> {
    await own().links.grants.set('tills', grant);
    await own().links.crews.set('shop', { agents: [{ prefix: 'till/', methods: ['count'] }] });
  },
  invite: (name: string) => own().links.invite(name, { grant: 'tills', crew: 'shop' }),
  /** Resolves with the milliseconds of one call. */
  async call(kind: keyof typeof kinds, key: string): Promise<number> {
    const began = performance.now();
    await own().agents.get(kinds[kind], key).count();
    return performance.now() - began;
  },
  /** Resolves when the package has been loaded. */
  load: (): void => undefined,
};
export type NodeFunctions = typeof functions;
serve(functions);
