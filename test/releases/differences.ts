/** The tests of the last release that may fail on today's package. A release empties the list. */
import type { TestState } from 'vitest/node';

interface Difference {
  readonly file: string;
  /** Each with its suites, as vitest prints it. */
  readonly tests: readonly string[];
  /**
   * An `addition` has changed an exact shape or text. A `restored default` undoes a break of the last release, and has
   * an option for its behaviour. Nothing else may differ.
   */
  readonly kind: 'corrected result' | 'addition' | 'restored default';
  readonly reason: string;
}

export const differences: readonly Difference[] = [
  {
    file: 'test/simulation/agents/silent-mistakes.test.ts',
    tests: [
      'a call to an agent outside of a step > is sent from the settings of a chat, which released programs rely on',
    ],
    kind: 'addition',
    reason: 'The settings of a chat may query other agents. The call is sent as before, but without the warning.',
  },
  {
    file: 'test/simulation/infrastructure/totals.test.ts',
    tests: ['seed 1 > a strict total is used up and not exceeded, whoever crashes with running calls'],
    kind: 'corrected result',
    reason: 'The reservations of a dead process count as spent in a strict budget. They were granted again.',
  },
  {
    file: 'test/integrations/ai-sdk/sub-agent.test.ts',
    tests: ['health names a cycle through a sub-agent, although Stop could end it'],
    kind: 'corrected result',
    reason: 'A cycle through a sub-agent fails, as any other does. The chat hung until somebody stopped it.',
  },
  {
    file: 'test/network/replicas/replicas.release.test.ts',
    tests: [
      'three replicas > of the chat lose no turn in a deploy, and each documented alert fires on its fault',
      'three replicas > of the Python chat finish their open answers in a deploy',
    ],
    kind: 'addition',
    reason:
      "The Dockerfiles of new projects have `ENTRYPOINT` and `COPY --from`, which that test's builder cannot read.",
  },
];

/** Returns what is wrong with these outcomes of tests, if exactly the `known` ones should fail. */
export function judge(states: ReadonlyMap<string, TestState>, known: readonly string[]): string[] {
  const wrong: string[] = [];
  for (const [test, state] of states) {
    if (state === 'pending') wrong.push(`Did not end: ${test}`);
    if (state === 'failed' && !known.includes(test)) wrong.push(`Fails today, so mend what has changed: ${test}`);
  }
  for (const test of known) {
    if (states.get(test) !== 'failed' && states.get(test) !== 'skipped')
      wrong.push(`Fails no longer, so delete it from test/releases/differences.ts: ${test}`);
  }
  return wrong;
}
