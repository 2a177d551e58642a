import { helper, type Scenario } from '../stage.ts';

export const scenarios: Record<string, Scenario> = {
  vote: {
    wait: (flow) => flow.propose('plan', { proposal: 1, participants: [helper] }).then(({ accepted }) => accepted),
    cycle: 'reported',
  },
};
