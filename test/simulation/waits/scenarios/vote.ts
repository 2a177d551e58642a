import { absentee, helper, type IdleWait, type Scenario } from '../stage.ts';

export const scenarios: Record<string, Scenario> = {
  vote: {
    wait: (flow) => flow.propose('plan', { proposal: 1, participants: [helper] }).then(({ accepted }) => accepted),
    cycle: 'reported',
  },
};

export const idle: Record<string, IdleWait> = {
  vote: (flow, deadlineMs) => flow.propose('plan', { proposal: 1, participants: [helper, absentee], deadlineMs }),
};
