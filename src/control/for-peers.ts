/** Runs operations for the peer of a link. To save a site's memory, it loads only the files that have such operations. */

import { QuorateError } from '../base/errors.ts';
import type { OperatorContext, RunForPeer } from '../base/links/operations.ts';
import type { Mesh } from '../node/mesh.ts';
import { guarded } from './access/guard.ts';
import { operandOf } from './at-sites.ts';
import { withoutInternals } from './internal-names.ts';
import { withLog } from './logged-operations.ts';
import { checkInput, type Operation, type OperationContext } from './operation.ts';

type Loader = () => Promise<readonly Operation[]>;

/** Loads the core's operations by the first word of their names. A name that they lack is looked up among the features. */
const loaders = new Map<string | undefined, Loader>([
  ['agents', async () => (await import('./operations/call.ts')).calls],
  ['inspect', async () => (await import('./operations/keyed-agents.ts')).keyedAgents],
  ['tasks', async () => (await import('./operations/tasks.ts')).tasks],
  ['workflows', async () => (await import('./operations/workflows.ts')).workflows],
]);
const ofFeatures: Loader = async () =>
  (await import('../features/operations.ts')).featureGroups.flatMap(({ operations }) => operations);

/** Each file is imported once, so that requests start in the order of their arrival. */
const loaded = new Map<Loader, ReturnType<Loader>>();
const load = (loader: Loader = ofFeatures): ReturnType<Loader> => loaded.getOrInsertComputed(loader, loader);

/** An import takes real time, so a simulation loads all files beforehand. */
export const loadAllOperations = (): Promise<unknown> => Promise.all([...loaders.values(), ofFeatures].map(load));

function notAcross(name: string): never {
  const text = `'${name}' does not cross a link. Call an agent on the other side that does it there.`;
  throw new QuorateError('NOT_PERMITTED', text, { reason: 'across-link' });
}

function forPeer(found: Operation): Operation {
  const allowed = found.acrossLinks ?? notAcross(found.name);
  const fields = Object.entries(found.input).filter(([field]) => allowed.includes(field));
  return guarded(withoutInternals({ ...found, input: Object.fromEntries(fields) }));
}

function forOperator(found: Operation, { by: operator, reason, permit }: OperatorContext): Operation {
  const logging = withLog(found);
  return {
    ...found,
    async run(mesh, input, context) {
      await permit(operandOf(found, input) ?? notAcross(found.name));
      return logging.run(mesh, logging === found ? input : { ...input, operator, reason }, context);
    },
  };
}

export const operationsOf = (mesh: Mesh): RunForPeer =>
  async function* (name, input, context) {
    const isMeant = (one: Operation): boolean => one.name === name;
    const found =
      (await load(loaders.get(name.split(' ', 1)[0]))).find(isMeant) ?? (await load()).find(isMeant) ?? notAcross(name);
    const operation = 'permit' in context ? forOperator(found, context) : forPeer(found);
    // None of these operations reads the facts of a node.
    const answer = operation.run(mesh, checkInput(operation, input), context as OperationContext);
    if (answer instanceof Promise) yield await answer;
    else yield* answer;
  };
