/** The call with which a run starts a child, and waits for its result. */

import { invalid } from '../../../base/checks/arguments.ts';
import type { Value } from '../../../base/value.ts';
import { encodeInput } from '../../../protocols/store/store.ts';
import { rootName, unitOf } from '../../homes/names.ts';
import { kindAbove } from '../../host-lists.ts';
import type { ChildOptions, StepContext } from '../calls.ts';
import { decoded } from '../failures.ts';
import { childIdOf } from '../run/core/calls.ts';
import type { Execution } from '../run/execution.ts';
import { hasHome, type Undo } from '../run/tenure.ts';
import type { Caller } from './waits.ts';

/** A child's own history has its input. Its parent repeats only one that is short. */
const maxShownBytes = 1_024;

export function callChild(
  caller: Caller,
  workflow: string,
  given: unknown,
  options: ChildOptions<Value>,
): Promise<Value> {
  const { execution } = caller;
  const { id: chosenId, undo = false } = options;
  const name = `run ${workflow}`;
  if (chosenId !== undefined) requireSameHome(execution, chosenId);
  const idOf = (number: number): string => chosenId ?? childIdOf(caller.keyOf(number, name));
  const input = encodeInput('The input of a workflow', given); // The code may change it before the child starts.
  const shownOf = (number: number) => ({
    child: idOf(number),
    ...(input.length <= maxShownBytes && { input: decoded(input) }),
  });
  const { promise, resolve, reject } = Promise.withResolvers<Value>();
  caller.register(name, {
    resolve,
    reject,
    isChild: true,
    shown: shownOf,
    begin(number) {
      const id = idOf(number);
      execution.run.store.services?.deadlocks.onWait(execution);
      const keys = execution.state.calls.keptBelow(number);
      const started = { id, isGenerated: chosenId === undefined, workflow, input, isUndoable: undo === true, keys };
      const run = ({ signal }: StepContext): Promise<Value> => execution.children.run(started, signal);
      execution.perform(number, { name, run, options: {}, isChild: true, shown: shownOf(number) });
    },
    undo: undo === false ? undefined : (number) => undoOfChild(execution, idOf(number), undo),
  });
  return promise;
}

/** A parent and its child are in one journal. An agent that a spread kind has left in the root keeps its freedom. */
function requireSameHome({ id, run }: Execution, childId: string): void {
  const { store } = run;
  // A single process has only the root, and still refuses what a site would.
  const isAway = store.home !== rootName || store.services?.homes.schemeOf(kindAbove(id)) === 'zone';
  if (unitOf(id) === unitOf(childId) || !(isAway || hasHome(store, childId))) return;
  const problem = isAway ? `must begin with '${unitOf(id)}/', which says where this run lives` : 'names another home';
  throw invalid(`The child '${childId}' cannot be started`, {
    id: `${problem}. Or start it with workflows.start in a step`,
  });
}

const undoOfChild = ({ children }: Execution, id: string, undo: true | Undo['run']): Undo =>
  undo === true
    ? { run: () => children.undo(id), options: {}, isChild: true }
    : { run: undo, options: {}, isChild: false };
