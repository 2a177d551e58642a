import { helper, type Scenario } from '../stage.ts';

export const scenarios: Record<string, Scenario> = {
  round: {
    wait: (flow) =>
      flow.ask('question', { participants: [helper] }).then(({ answers }) => answers[0]?.state === 'answered'),
    cycle: 'reported',
  },
};
