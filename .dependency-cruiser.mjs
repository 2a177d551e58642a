import { readFileSync } from 'node:fs';
import { basename, join } from 'node:path';

/**
 * The import rules (see the map in ARCHITECTURE.md):
 *
 *   base ← storage, crdt, p2p ← protocols ← work ← agents ← migrate ← node ← control ← index.ts ← integrations ← cli
 *
 * A feature imports these layers, and they get it only from the lists that lie directly in `src/features`.
 * Type imports count like any other import: a layer that uses another's types depends on that layer.
 * `test/tooling/import-rules.release.test.ts` plants violations and checks that each of these rules reports them.
 *
 * @type {import('dependency-cruiser').IConfiguration}
 */
const rule = (name, comment, from, to) => ({ name, comment, severity: 'error', from, to });

const { exports } = JSON.parse(readFileSync(join(import.meta.dirname, 'package.json'), 'utf8'));
const entries = Object.values(exports).flatMap((targets) => /[^/]+(?=\.ts$)/.exec(targets['quorate-source']) ?? []);
const entry = `(${entries.join('|')})\\.ts$`;
const layers = (...names) => `^src/(${names.join('|')})/`;
/** The public entry points of the package. Lower layers must not import them. */
const top = `^src/${entry}`;

/** The folders of `src`, from the top. Those of one row are independent of each other. */
const stack = [
  ['cli', 'react'],
  ['integrations'],
  ['testing'],
  ['control', 'conformance', 'page', 'client'],
  ['node'],
  ['migrate'],
  ['agents'],
  ['work'],
  ['protocols'],
  ['crdt', 'p2p', 'storage'],
  ['base'],
];
/** Matches what a folder may not import: the entry points, the rows above it, and the rest of its row. */
function above(folder) {
  const rows = stack.slice(0, stack.findIndex((row) => row.includes(folder)) + 1);
  return [layers(...rows.flat().filter((other) => other !== folder)), top];
}
/** What a mesh is made of. The folders above `node` reach it through the public interface. */
const internals = layers('crdt', 'p2p', 'protocols', 'work', 'agents', 'migrate', 'node');

/**
 * The parts of a folder, from the top, as in the map in ARCHITECTURE.md. A part may import only the rows below its own.
 * Every subfolder must be listed. A file that is not listed assembles the parts, and stands above them all.
 */
const orders = {
  protocols: [
    ['documents'],
    ['variables'],
    ['infrastructure'],
    ['coordination'],
    ['store'],
    ['registry'],
    ['sharing'],
    ['messaging'],
    ['pbft'],
    ['membership'],
    ['replication'],
  ],
  'work/workflows': [
    ['worker', 'proxies'],
    ['flow'],
    ['waits'],
    ['handles'],
    ['run', 'deadlocks'],
    ['wait-kind.ts'],
    ['failures.ts', 'flow-services.ts'],
    ['reporter.ts'],
    ['journal', 'workflows.ts'],
    ['mesh-flow.ts'],
    ['agent-named.ts', 'status.ts'],
    ['agent-definition.ts', 'calls.ts', 'step.ts', 'patches.ts', 'hold-ups.ts'],
  ],
  agents: [['teams'], ['durable', 'supervised'], ['shared'], ['api']],
  'agents/durable': [['deploys', 'views'], ['sleep'], ['calls', 'search'], ['definition'], ['memory', 'plugins.ts']],
  'agents/supervised': [['supervisor'], ['runs', 'resumption'], ['placement'], ['specs'], ['saves']],
  'agents/shared': [
    ['instance'],
    ['kinds', 'guard'],
    ['homes'],
    ['documents', 'lists'],
    ['policy'],
    ['states', 'hosts'],
    ['placement', 'alarms'],
  ],
};
const partsOf = (folder, ...parts) => `^src/${folder}/(${parts.join('|').replaceAll('.', '\\.')})(/|$)`;

const rulesOfOrder = ([folder, rows]) => [
  rule(
    'parts-are-listed',
    `Give this folder a row in the order of src/${folder}, in .dependency-cruiser.mjs.`,
    {},
    { path: `^src/${folder}/[^/]+/`, pathNot: partsOf(folder, ...rows.flat()) },
  ),
  ...rows.flatMap((row, at) =>
    row.map((part) =>
      rule(
        `${basename(folder)}-in-order`,
        'Move what both need into a lower part, or let the code that assembles them pass it in.',
        { path: partsOf(folder, part) },
        { path: layers(folder), pathNot: partsOf(folder, part, ...rows.slice(at + 1).flat()) },
      ),
    ),
  ),
];

const inFeature = '^src/features/[^/]+/';
export const featureLists = '^src/features/[^/]+$';

/** The features that others build on, from the bottom. Each may import only itself and those before it. */
const stackedFeatures = ['pauses', 'chains', 'messages', 'rounds', 'allocation'];

const rulesOfFeatures = [
  ...stackedFeatures.map((name, at) =>
    rule(
      'features-in-order',
      'Let the later feature declare this, or move it into the earlier one.',
      { path: partsOf('features', name) },
      { path: layers('features'), pathNot: partsOf('features', ...stackedFeatures.slice(0, at + 1)) },
    ),
  ),
  rule(
    'core-knows-no-feature',
    'Let the feature declare this, and add it to a list in src/features.',
    { path: '^src/', pathNot: [top, layers('features', 'browser/features', 'testing', 'cli', 'client')] },
    { path: inFeature },
  ),
  rule(
    'faces-use-no-feature-internals',
    'The command line and the client may use only the operations and the public types of a feature.',
    { path: layers('cli', 'client') },
    { path: inFeature, pathNot: `${inFeature}(api|control)/` },
  ),
  rule(
    'lists-are-handed-down',
    'Take this list as a parameter from the node. Only the public types in features/api.ts are for all layers.',
    { path: '^src/', pathNot: [top, layers('features', 'browser', 'testing', 'control', 'node')] },
    { path: featureLists, pathNot: '/api\\.ts$' },
  ),
  rule(
    'features-know-no-faces',
    'Only the folder control/ of a feature may use src/control, and none may use what lies above that.',
    { path: inFeature, pathNot: `${inFeature}control/` },
    { path: above('node') },
  ),
  rule(
    'validators-know-no-node',
    'Reducers also run without a node, as in a restore.',
    { path: `${inFeature}validator/` },
    { path: [layers('node'), `${inFeature}(node|flow|control)/`] },
  ),
];

/** Files whose types are public. The options files also hold their schemas, which their types do not expose. */
const publicTypes = entries
  .map((face) => readFileSync(join(import.meta.dirname, `src/${face}.ts`), 'utf8'))
  .flatMap((text) => [...text.matchAll(/^export type \{[^}]*\} from '\.\/([^']+)';$/gm)].map(([, file]) => file))
  .filter((file) => !file.endsWith('options.ts'));

export default {
  forbidden: [
    rule('no-cycles', 'Merge files that import each other, or extract what they share.', {}, { circular: true }),
    ...rulesOfFeatures,
    rule(
      'public-types-stand-alone',
      'Valibot is no part of the public interface. Write the type out, and check it in another file.',
      { path: `^src/(${publicTypes.map((file) => file.replaceAll('.', '\\.')).join('|')})$` },
      { path: 'node_modules/valibot/' },
    ),
    rule(
      'only-entries-at-the-top',
      'Put this file into a folder: only the entry points of the package lie directly in src.',
      {},
      { path: `^src/(?!${entry})[^/]+$` },
    ),
    ...Object.entries({
      'leaves-know-nobody': ['base', 'All other code depends on base, so it may import only itself.'],
      'storage-keeps-bytes': ['storage', 'Files and locks must not depend on what is stored in them.'],
      'crdt-is-pure': ['crdt', 'Feeds and views must not depend on the network, the disk or protocols.'],
      'p2p-moves-bytes': ['p2p', 'The network layer must not depend on agents, feeds, proposals or the disk.'],
      'protocols-know-no-faces': ['protocols', 'Agents and the node import protocols, never the other way round.'],
      'work-knows-no-agents': ['work', 'Agents build on workflows and streams, never the other way round.'],
      'agents-stand-on-protocols': ['agents', 'The node assembles the agent layer, never the other way round.'],
      'migrations-stand-on-agents': ['migrate', 'The node hands the migrations what they need of it.'],
      'mesh-knows-no-faces': ['node', 'The composition root must work without a command line.'],
    }).map(([name, [folder, comment]]) => rule(name, comment, { path: layers(folder) }, { path: above(folder) })),
    ...Object.entries(orders).flatMap(rulesOfOrder),
    rule(
      'store-has-one-interface',
      'Import store.ts to use the store, and declare.ts to add tables and commands to it.',
      { path: layers('agents', 'work', 'protocols'), pathNot: layers('protocols/store') },
      {
        path: '^src/protocols/store/[^/]+/',
        // `mesh.coordination` hands these on to users.
        pathNot: '/store/(certificates/|quota/(usage|storage-watch)|group/validators|machine/context)',
      },
    ),
    rule(
      'agents-use-public-coordination',
      'Agents use locks and votes as applications do.',
      { path: layers('agents') },
      { path: layers('protocols/coordination'), pathNot: '/coordination\\.ts$' },
    ),
    rule(
      'pbft-core-is-pure',
      'The agreement protocol is a pure state machine. It must not import feeds, the network or other protocols.',
      { path: '^src/protocols/pbft/', pathNot: '^src/protocols/pbft/driver/' },
      { path: [layers('crdt', 'p2p', 'storage'), '^src/protocols/(?!pbft/)', '^src/protocols/pbft/driver/'] },
    ),
    rule(
      'pbft-driver-knows-no-application',
      'The driver connects the core to the disk and the network. It must not depend on the application.',
      { path: '^src/protocols/pbft/driver/' },
      { path: [layers('crdt'), '^src/protocols/(?!pbft/)'] },
    ),
    rule(
      'run-core-is-pure',
      'The core of a run only decides. Make time, I/O or the code an input or an output, which its driver handles.',
      { path: '^src/work/workflows/run/core/' },
      {
        pathNot: [
          '^src/work/workflows/(run/core/|(failures|patches|journal/(commands|replies))\\.ts$)',
          '^src/(base/encoding/|protocols/store/(declare|store)\\.ts$)',
          '^(node:)?crypto$',
        ],
      },
    ),
    rule(
      'faces-use-the-public-api',
      'Use the public API: applications may need whatever the command line and the integrations need.',
      { path: layers('cli', 'integrations') },
      {
        path: internals,
        pathNot: [
          '^src/node/(options|resolve-options|check-(addresses|project)|default-logger)\\.ts$',
          '^src/migrate/repo-settings\\.ts$',
        ],
      },
    ),
    rule(
      'integrations-know-no-commands',
      'Move what both need into src/control.',
      { path: layers('integrations') },
      { path: layers('cli') },
    ),
    rule(
      'control-attaches-to-a-mesh',
      'The control socket serves an assembled mesh, and must not import its internals.',
      { path: layers('control', 'features/[^/]+/control') },
      { path: [internals, layers('storage', 'cli', 'integrations'), top], pathNot: '^src/node/(mesh|options)\\.ts$' },
    ),
    rule(
      'libp2p-only-in-p2p',
      'Code outside src/p2p must use the Network interface.',
      { path: '^src/', pathNot: '^src/(browser/)?p2p/' },
      { path: 'node_modules/(libp2p|@libp2p|@chainsafe|it-(?!pipe/)[a-z-]+)/' },
    ),
    rule(
      'yjs-only-in-crdt',
      'Only shared documents are Yjs documents to their users. Other code must use the Feeds interface.',
      { path: '^src/', pathNot: '^src/(crdt/|protocols/documents/|client/documents|integrations/clients/yjs-frames)' },
      { path: 'node_modules/(yjs|lib0|y-protocols)/' },
    ),
    rule(
      'arguments-only-in-cli',
      'A library does not parse arguments.',
      { path: '^src/', pathNot: layers('cli') },
      { path: 'node_modules/commander/' },
    ),
    rule(
      'examples-use-the-package',
      'An example must work when copied into another project.',
      { path: '^(examples|templates)/' },
      { path: [`^src/(?!${entry})`, '^(test|bench|scripts)/'] },
    ),
    rule(
      'browser-takes-places',
      'Files in src/browser replace others in the browser build (scripts/build.ts). Code for Node.js must not import them.',
      { path: '^src/', pathNot: layers('browser') },
      { path: layers('browser') },
    ),
    rule(
      'page-shows-the-overview',
      'The dashboard gets all its data from operations.',
      { path: layers('page') },
      { path: '^src/', pathNot: [layers('page', 'control/overview', 'base')] },
    ),
    rule(
      'client-stays-light',
      'The client runs wherever there is a WebSocket. Of the mesh, it may import only types and counters.',
      { path: layers('client', 'crdt/documents/counters') },
      {
        pathNot: [layers('client', 'base', 'crdt/documents/counters'), 'node_modules/(yjs|y-protocols)/'],
        dependencyTypesNot: ['type-only'],
      },
    ),
    rule(
      'sources-ship-alone',
      'Only src/ is published, so no other folder exists at run time.',
      { path: '^src/' },
      { path: '^(test|bench|examples|scripts)/' },
    ),
    rule(
      'no-tools-at-run-time',
      'Users install everything that src/ imports (decision record 27).',
      { path: '^src/' },
      {
        path: 'node_modules/(@arethetypeswrong|@biomejs|dependency-cruiser|esbuild|fast-check|knip|publint|tinybench|typescript|vitest)/',
      },
    ),
    rule(
      'everything-resolves',
      'This import does not resolve. The reference packages of the benchmarks are installed separately (CONTRIBUTING.md), and scripts/docs has packages of its own.',
      {},
      { couldNotResolve: true, pathNot: '^(y-websocket|ws|moleculer|rate-limiter-flexible|typedoc)$' },
    ),
  ],
  options: {
    // An application with packages of its own.
    exclude: { path: '^examples/next-chat/' },
    doNotFollow: { path: 'node_modules' },
    tsPreCompilationDeps: true,
    tsConfig: { fileName: 'tsconfig.json' },
    enhancedResolveOptions: {
      exportsFields: ['exports'],
      conditionNames: ['quorate-source', 'import', 'node', 'types', 'default'],
      extensions: ['.ts', '.js', '.mjs', '.cjs', '.d.ts'],
    },
  },
};
