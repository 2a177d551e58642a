/** The conformance suites of each release pass on today's mesh, and today's suites take the subjects of each release. */
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { afterAll, describe, expect, test } from 'vitest';
import * as today from '../../src/conformance.ts';
import { type AgentHandler, createMesh, type Mesh } from '../../src/index.ts';
import { quiet } from '../mesh/mesh-nodes.ts';
import { type Release, releases, tierFor } from './releases.ts';
import { type Edit, edit, root, sourcesOf } from './sources.ts';

type Suites = Readonly<Record<string, (options: object) => void>> & Pick<typeof today, 'conformanceMachines'>;
type Subjects = (mesh: Mesh) => Readonly<Record<string, object>> & { readonly others: object };

/** Cases that must fail today, with the reason. */
const outdated = new Set([
  // They compare whole records, which have more fields now.
  'd54ad5b0: a registration is there when the call returns, with every default filled in',
  'd54ad5b0: everything given is kept',
  // It expects `capabilities` to be required.
  'd54ad5b0: one error names everything that is wrong',
  // A path that begins with no field of a record is an error now. It could never match.
  'd54ad5b0: a missing field never matches an ordering, nor does one of another type',
  'd54ad5b0: paths into prototypes find nothing and harm nothing',
  // It expects the deprecated `consistency: 'strong'` to be refused.
  'bfe389bf: coordinate defaults to the current value, and rejects values out of range',
]);

/** Values that must be too large. They grow with the limits, so that the rest of their cases still counts. */
const ofMaps: Edit = ['coordination-atoms.ts', 'repeat(40_000)', 'repeat(70_000_000)'];
const tooLarge: Readonly<Record<Release, readonly Edit[]>> = {
  d54ad5b0: [ofMaps],
  bfe389bf: [
    ofMaps,
    ['coordination-tasks.ts', 'repeat(40_000)', 'repeat(70_000_000)'],
    ['workflows.ts', "'work', 'x'.repeat(40_000)", "'work', 'x'.repeat(70_000_000)"],
    ['workflows.ts', "=> 'x'.repeat(40_000)", "=> 'x'.repeat(70_000_000)"],
    ['workflows.ts', '/at most 32768 bytes.*Store large data elsewhere/', '/at most .* bytes/'],
    ['agents.ts', 'save(16_384)', 'save(70_000_000)'],
  ],
  '40d65591': [],
  ca58568b: [],
  '9a22271f': [],
  da49738e: [],
  d0f56c56: [],
};

/** Errors travel now, so another value takes their place among those that cannot. */
const ofErrors: Edit = ['messaging-calls.ts', "[1, new Error('x')]", '[1, new WeakMap()]'];

type Declaration = readonly [file: string, kind: 'class' | 'function', name: string];
const inFirstLayout: readonly Declaration[] = [
  ['errors.ts', 'class', 'QuorateError'],
  ['errors.ts', 'function', 'isQuorateError'],
  ['protocols/coordination/state-machines/define.ts', 'function', 'defineStateMachine'],
];
const inLayers: readonly Declaration[] = [
  ['base/errors.ts', 'class', 'QuorateError'],
  ['base/errors.ts', 'function', 'isQuorateError'],
  ['base/thrown.ts', 'class', 'NonRetryableError'],
  ['base/thrown.ts', 'function', 'isNonRetryable'],
  ['protocols/coordination/primitives/state-machines/define.ts', 'function', 'defineStateMachine'],
];
const publicNames: Readonly<Record<Release, readonly Declaration[]>> = {
  d54ad5b0: inFirstLayout,
  bfe389bf: inFirstLayout,
  '40d65591': inLayers,
  ca58568b: inLayers,
  '9a22271f': inLayers,
  da49738e: inLayers,
  d0f56c56: inLayers,
};

/** Loads the suites of a release. The public names that they import from its other files are today's. */
async function suitesOf(release: Release): Promise<Suites> {
  const sources = sourcesOf(release, 'src', 'package.json');
  afterAll(() => sources[Symbol.dispose]());
  for (const one of [...tooLarge[release], ...(release === 'bfe389bf' ? [ofErrors] : [])])
    edit(join(sources.folder, 'src/conformance'), one);
  const index = pathToFileURL(join(root, 'src/index.ts'));
  for (const [file, kind, name] of publicNames[release]) {
    const ours = `import { ${name} } from '${index}';\nexport { ${name} };\n${kind} released${name}`;
    edit(join(sources.folder, 'src'), [file, `export ${kind} ${name}`, ours]);
  }
  return import(pathToFileURL(join(sources.folder, 'src/conformance.ts')).href);
}

const registering =
  (mesh: Mesh) =>
  (agent: string, handler: AgentHandler = () => undefined) =>
    mesh.registry.register(agent, handler, { capabilities: [] });

/** The subjects that have had one form. `limits` names the options of `register` that bound an agent. */
function common(mesh: Mesh, limits: readonly string[]) {
  const register = async (id: string, handler: AgentHandler, options: Record<string, never> = {}) => {
    mesh.setAgentLimits(id, Object.fromEntries(limits.map((name) => [name, options[name]])));
    const { maxConcurrent, mailbox, concurrency, mailboxSize, ...metadata } = options;
    const registration = await mesh.registry.register(id, handler, { capabilities: [], ...metadata });
    return () => registration.unregister();
  };
  return {
    atomsConformance: { nodes: [mesh.coordination] },
    stateMachinesConformance: { nodes: [mesh.coordination] },
    registryConformance: { registry: mesh.registry, self: mesh.id, zone: 'default' },
    messagingConformance: { messaging: mesh, callerNode: mesh.id, register },
  };
}

const firstForm: Subjects = (mesh) => {
  const { id, coordination, infrastructure, variables } = mesh;
  const [register, call] = [registering(mesh), mesh.call.bind(mesh)];
  const party = { node: id, coordination, infrastructure, register, call };
  const byMethod = (agent: string, handler: (method: string) => unknown) => {
    const answer = (_: unknown, { method }: { method: string }) => handler(method);
    return register(agent, agent === 'worker' ? { work: answer, fine: answer } : answer);
  };
  const ofVariables = { nodes: [{ variables, self: id }] };
  return {
    ...common(mesh, ['maxConcurrent', 'mailbox']),
    barrierConformance: { nodes: [{ barriers: coordination, zone: 'default' }] },
    proposalConformance: { nodes: [{ proposals: coordination, self: id, register }], trust: () => ({ local: id }) },
    breakerConformance: { nodes: [{ infrastructure, messaging: mesh, register: byMethod }] },
    limiterConformance: { nodes: [{ infrastructure, register, call: (agent: string) => call(agent, 'now') }] },
    variablesConformance: ofVariables,
    agreedVariablesConformance: ofVariables,
    others: { parties: [party, party, party] },
  };
};

const presentForm: Subjects = (mesh) => ({
  ...common(mesh, ['concurrency', 'mailboxSize']),
  others: {
    nodes: [Object.assign(mesh, { zone: 'default', register: registering(mesh) })],
    trust: () => ({ local: mesh.id }),
  },
});

function run(from: string, suites: Suites, names: readonly string[], subjects: Subjects): void {
  describe.each(names)('%s', (name) => {
    const create = async () => {
      const mesh = await createMesh({ logger: quiet, coordination: { machines: suites.conformanceMachines } });
      const all = subjects(mesh);
      return { ...(all[name] ?? all.others), stop: () => mesh.stop() };
    };
    const declare = (title: string, body: () => Promise<void>): void =>
      (outdated.has(`${from}: ${title}`) ? test.fails : test)(title, body);
    suites[name]?.({ test: declare, create });
  });
}

/** No public call returns the subject of `namesConformance`. */
const namesIn = (suites: Suites): string[] =>
  Object.keys(suites).filter((name) => name.endsWith('Conformance') && name !== 'namesConformance');

for (const release of releases)
  describe(release, tierFor(release), async () => {
    const suites = await suitesOf(release);
    test('has suites', () => expect(namesIn(suites).length).toBeGreaterThan(10));
    describe('its suites', () =>
      run(release, suites, namesIn(suites), release === 'd54ad5b0' ? firstForm : presentForm));
    if (release === 'd54ad5b0')
      describe('its subjects', () => run('today', today as never, namesIn(suites), firstForm));
  });
