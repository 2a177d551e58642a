import { vi } from 'vitest';
import { StatesReducer } from '../../../../src/agents/shared/states/reducer.ts';

/** Counts the saves that the reducers of this process accept. Replicas, copies and replays of one save count once. */
export function watchSaves() {
  const seen = { whole: new Set<string>(), patch: new Set<string>(), fold: new Set<string>() };
  const { apply } = StatesReducer.prototype;
  const spy = vi.spyOn(StatesReducer.prototype, 'apply');
  spy.mockImplementation(function (this: StatesReducer, command, context) {
    const answer = apply.call(this, command, context);
    if (answer.ok && command.kind === 'states.fold') seen.fold.add(`${command.id} ${command.savedAt}`);
    if (answer.ok && command.kind === 'states.write')
      seen['patch' in command.save ? 'patch' : 'whole'].add(`${command.id} ${command.save.savedAt}`);
    return answer;
  });
  return { count: (how: keyof typeof seen): number => seen[how].size, [Symbol.dispose]: () => spy.mockRestore() };
}
