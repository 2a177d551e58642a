import { absentee, helper, type IdleWait, rival, type Scenario } from '../stage.ts';

const terms = { resource: 1, bidders: [helper, rival], bidMs: 86_400_000 };

export const scenarios: Record<string, Scenario> = {
  // The rival leads, and so has the other wait of this kind: for its next turn.
  auction: {
    wait: (flow) =>
      flow.auction('slot', { ...terms, mechanism: 'english' }).then(({ winner }) => winner?.agent === helper),
    cycle: 'reported',
  },
};

export const idle: Record<string, IdleWait> = {
  auction: (flow, bidMs) =>
    flow.auction('slot', { resource: 1, bidders: [helper, absentee], mechanism: 'sealedBidFirstPrice', bidMs }),
};
