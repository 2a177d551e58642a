import { absentee, helper, type IdleWait, rival, type Scenario } from '../stage.ts';

export const scenarios: Record<string, Scenario> = {
  round: {
    wait: (flow) =>
      flow.ask('question', { participants: [helper] }).then(({ answers }) => answers[0]?.state === 'answered'),
    cycle: 'reported',
  },
};

export const idle: Record<string, IdleWait> = {
  round: (flow, deadlineMs) => flow.ask('question', { participants: [helper, absentee], deadlineMs }),
  // The rival wins and never replies, while the helper is next in line.
  allocation: (flow, awardMs) =>
    flow.allocate('offer', { bidders: [helper, rival], lots: ['one'], goal: 'highestBid', awardMs }),
};
