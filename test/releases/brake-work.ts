/** What the nodes do in `older/brakes.test.ts` and `older/choices.test.ts`. */
import type { Mesh } from '../../src/index.ts';

interface Node {
  readonly mesh: Mesh;
}

const sizeOf = ({ mesh }: Node) =>
  mesh.variables.choice('size', { choices: ['small', 'large'], default: 'small', learn: true });

const extensibleSizeOf = ({ mesh }: Node) =>
  mesh.variables.choice('size', {
    choices: ['small', 'large'],
    default: 'small',
    learn: true,
    extensible: true,
    version: 2,
  });

function startRun(node: Node, onTried?: () => void) {
  sizeOf(node);
  const twice = node.mesh.workflows.define('twice', async (flow) => {
    const first = await flow.variable('size').trial();
    onTried?.();
    await flow.event('go');
    return [first, await flow.variable('size').trial()].map(({ id: _, ...trial }) => trial);
  });
  return twice.start(undefined, { id: 'twice', timeoutMs: 60_000 });
}

export const brakeSteps = {
  inviteToSize: ({ mesh }: Node) =>
    mesh.links.invite('north', { grant: { variables: [{ name: 'size', can: ['read'] }] } }),
  pinLarge: async (node: Node) => (await sizeOf(node).pin('large', { timeoutMs: 60_000 })).warnings,
  async addSize(node: Node) {
    const size = extensibleSizeOf(node);
    await size.add('huge', { content: 'Think.', timeoutMs: 60_000 });
    await size.pin('large', { timeoutMs: 60_000 });
  },
  readSizeContent: async (node: Node) => (await extensibleSizeOf(node).trial({ among: ['huge'] })).content,
  trySize: (node: Node) => sizeOf(node).trial(),
  isSizeMirrored: async (node: Node) => sizeOf(node).mirror?.asOf !== undefined,
  async startTrialRun(node: Node) {
    const tried = Promise.withResolvers<void>();
    await Promise.all([startRun(node, tried.resolve), tried.promise]);
  },
  async finishTrialRun(node: Node) {
    const run = await startRun(node);
    await run.signal('go');
    return run.result();
  },
};
